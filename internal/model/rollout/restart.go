package rollout

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// Restart returns the command that restarts a workload of a service. The labels that controllers and engines add
// identify its kind.
func (f *Facts) Restart(service string, kubernetes bool) []string {
	i := slices.IndexFunc(f.Workloads, func(w api.Workload) bool { return w.Service == service })
	if i < 0 {
		return nil
	}
	w := f.Workloads[i]
	namespace, name := Split(service)
	kubectl := "kubectl -n " + quote.Shell(namespace)
	for _, c := range []struct{ label, command string }{
		{"pod-template-hash", kubectl + " rollout restart deployment/" + quote.Shell(name)},
		{"statefulset.kubernetes.io/pod-name", kubectl + " rollout restart statefulset/" + quote.Shell(name)},
		{"pod-template-generation", kubectl + " rollout restart daemonset/" + quote.Shell(name)},
		{"PODMAN_SYSTEMD_UNIT", "systemctl restart " + quote.Shell(w.Labels["PODMAN_SYSTEMD_UNIT"])},
		{"com.docker.swarm.service.name", "docker service update --force " + quote.Shell(w.Labels["com.docker.swarm.service.name"])},
	} {
		if w.Labels[c.label] != "" {
			return []string{c.command}
		}
	}
	switch {
	case w.Operated:
		return []string{kubectl + " delete pod " + quote.Shell(w.Name)}
	case kubernetes: // unlike a deletion, this also brings back a pod that has no owner
		return []string{fmt.Sprintf("%s get pod %s -o yaml | kubectl replace --force -f -", kubectl, quote.Shell(w.Name))}
	case w.Restart != "":
		return []string{w.Restart}
	case w.Labels["com.hashicorp.nomad.job_name"] != "":
		return []string{fmt.Sprintf("nomad alloc stop -namespace %s %s", quote.Shell(namespace), quote.Shell(w.ID))}
	case strings.Contains(w.NetNS, "/netns-"):
		return []string{"podman restart " + quote.Shell(w.Name)}
	}
	return []string{"docker restart " + quote.Shell(w.Name)}
}

// LateStarts returns a note for each enforced service with a container that Docker started without waiting for its rules.
func (f *Facts) LateStarts(services []*Service) (notes []string) {
	for _, s := range services {
		if s.Stage != Enforced {
			continue
		}
		var late []string
		for _, w := range f.Workloads {
			if w.Service == s.Name && w.Engine == "docker" && !w.StartSeen {
				late = append(late, w.Name)
			}
		}
		if len(late) > 0 {
			notes = append(notes, fmt.Sprintf("%s: the first packets of %s were not filtered, "+
				"because the last start did not wait for rules; to check the next start: bulkhead doctor",
				s.Name, strings.Join(late, ", ")))
		}
	}
	return notes
}

// IsRestart reports whether a restart clears a blocker.
func IsRestart(b Blocker) bool { return b.Risk == RiskStart && len(b.Commands) > 0 }
