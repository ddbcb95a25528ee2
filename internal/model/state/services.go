package state

import (
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// NamedServices returns the services that a mode or a trial names, whether or not they have run.
func (s *State) NamedServices(now time.Time) []identity.Service {
	out := slices.DeleteFunc(s.Modes.Named(), func(name identity.Service) bool { return name.Name == "" || IsMembership(name) })
	for _, t := range s.Policies.Trials(now) {
		if service, err := identity.ParseService(t.Service); err == nil {
			out = append(out, service)
		}
	}
	return out
}

// HasPolicy reports whether a policy selects a workload by a label; see [SelectsOwnLabel].
func (s *State) HasPolicy(w *identity.Workload) bool {
	set := s.Policies.Set
	return slices.ContainsFunc(slices.Concat(set.About(w, policy.Ingress), set.About(w, policy.Egress)), SelectsOwnLabel)
}

// SelectsOwnLabel reports whether a policy selects by a label that not all services of a namespace or project have.
func SelectsOwnLabel(p *policy.Policy) bool {
	labels := p.Spec.PodSelector.MatchLabels
	return selectsByLabel(p) && (len(labels) != 1 || directory.Project(labels) == "")
}

// MisplacedPolicies returns a warning for each active policy whose namespace can never have a workload.
func (s *State) MisplacedPolicies() (out []string) {
	words := directory.WordsOf(s.View)
	for _, p := range s.Policies.Set.Policies() {
		if p.Namespace != "" && words.LacksNamespace(p.Namespace) && len(out) < MaxReported {
			out = append(out, p.Key().String()+" can never select a container, because all containers are in the namespace default")
		}
	}
	return out
}
