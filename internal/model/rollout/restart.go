package rollout

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/restart"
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

// RestartAll returns the commands that together restart a workload of each of some services.
func (f *Facts) RestartAll(services []string, kubernetes bool) []string {
	return restart.Commands(f.containersOf(services, kubernetes))
}

// RestartCost returns a clause with what those commands take away, even if they cause no downtime.
func (f *Facts) RestartCost(services []string, kubernetes bool) string {
	return restart.Cost(f.containersOf(services, kubernetes))
}

// containersOf returns a workload of each service that has one. The labels that controllers and engines add identify its
// kind.
func (f *Facts) containersOf(services []string, kubernetes bool) (list []restart.Container) {
	for _, service := range services {
		i := slices.IndexFunc(f.Workloads, func(w api.Workload) bool { return w.Service == service })
		if i < 0 {
			continue
		}
		w := f.Workloads[i]
		c := restart.Container{Engine: engineOf(w), ID: w.ID, Name: w.Name, Labels: w.Labels, Operated: w.Operated}
		c.Namespace, c.Controller = Split(service)
		if kubernetes {
			c.Engine = restart.Kubernetes
		}
		if w.Restart != "" { // only its daemon knows the containers that share its network
			c = restart.Container{Engine: restart.Docker, Labels: w.Labels, Restart: w.Restart, Recreation: f.recreation(w.Recreation)}
		}
		list = append(list, c)
	}
	return list
}

// CheckRecreations sets the test of whether Compose may be advised to recreate a container. Without one, it is not.
func (f *Facts) CheckRecreations(isSafe func(*api.Recreation) bool) { f.isSafeRecreation = isSafe }

// recreation returns r if it is safe, and nil otherwise.
func (f *Facts) recreation(r *api.Recreation) *api.Recreation {
	if r == nil || f.isSafeRecreation == nil || !f.isSafeRecreation(r) {
		return nil
	}
	return r
}

// OnlyRestarted returns a warning about the services of which only a restart was seen, and those services.
func (f *Facts) OnlyRestarted(services []string) (warning Sentence, restarted []string) {
	var recreatable []string
	for _, service := range services {
		if !f.Learning[service].OnlyRestarted {
			continue
		}
		restarted = append(restarted, service)
		if slices.ContainsFunc(f.containersOf([]string{service}, false), restart.Replaces) {
			recreatable = append(recreatable, service)
		}
	}
	if len(restarted) == 0 {
		return Sentence{}, nil
	}

	warning = Sayf("only a restart of %s was seen, which keeps a container's files, so calls of a first start, such as downloads, "+
		"may be missing; to see them, recreate the containers first", f.list(restarted))
	if len(recreatable) > 0 {
		line := strings.Join(f.RestartAll(recreatable, false), " && ")
		warning = Sayf("%s; %s; to recreate %s: %s",
			warning, f.RestartCost(recreatable, false), f.list(recreatable), literal(advice.Restart, line, recreatable...))
	}
	return warning, restarted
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
