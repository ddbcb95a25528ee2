package rollout

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/restart"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// Restart returns the command that restarts a workload of a service.
func (f *Facts) Restart(service string, kubernetes bool) []string {
	return f.RestartAll([]string{service}, kubernetes)
}

// restarting is [Facts.Restart] as the remedy of a blocker.
func (f *Facts) restarting(service string, kubernetes bool) Remedies {
	return restarts(service, f.Restart(service, kubernetes))
}

func restarts(service string, commands []string) Remedies {
	var list []Suggestion
	for _, line := range commands {
		list = append(list, literal(advice.Restart, line, service))
	}
	return remedies(list...)
}

// RestartAll returns the commands that together restart a workload of each of some services. The labels that controllers
// and engines add identify its kind.
func (f *Facts) RestartAll(services []string, kubernetes bool) (commands []string) {
	var list []restart.Container
	for _, service := range services {
		i := slices.IndexFunc(f.Workloads, func(w api.Workload) bool { return w.Service == service })
		if i < 0 {
			continue
		}
		w := f.Workloads[i]
		if w.Restart != "" { // only its daemon knows the containers that share its network
			commands = append(commands, w.Restart)
			continue
		}

		c := restart.Container{Engine: engineOf(w), ID: w.ID, Name: w.Name, Labels: w.Labels, Operated: w.Operated}
		c.Namespace, c.Controller = Split(service)
		if kubernetes {
			c.Engine = restart.Kubernetes
		}
		list = append(list, c)
	}
	return append(commands, restart.Commands(list)...)
}

// engineOf returns the engine of a workload outside of Kubernetes.
func engineOf(w api.Workload) string {
	switch {
	case w.Labels["com.hashicorp.nomad.job_name"] != "":
		return restart.Nomad
	case strings.Contains(w.NetNS, "/netns-") || w.Labels["PODMAN_SYSTEMD_UNIT"] != "":
		return restart.Podman
	}
	return restart.Docker
}

// LateStarts returns a note if Docker started containers of enforced services without waiting for their rules.
func (f *Facts) LateStarts(services []*Service) []Sentence {
	var late []string
	for _, s := range services {
		for _, w := range f.Workloads {
			if s.Stage == Enforced && w.Service == s.Name && w.Engine == "docker" && !w.StartSeen {
				late = append(late, w.Name)
			}
		}
	}
	if len(late) == 0 {
		return nil
	}
	return []Sentence{Sayf("the first packets of %s were not filtered, "+
		"because the last start did not wait for rules; to check the next start: %s", f.list(late), Inspect("bulkhead doctor"))}
}

// IsRestart reports whether a restart clears a blocker.
func IsRestart(b Blocker) bool { return b.Risk == RiskStart && len(b.Commands) > 0 }

// RestartCost is what even a restart without downtime may take away.
const RestartCost = "a restart ends open connections, and data outside volumes can be lost"
