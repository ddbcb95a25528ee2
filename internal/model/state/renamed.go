package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Policies select labels, but modes name services. When a Deployment is renamed, its policies still select it, so it must
// keep its mode. A service without a mode of its own therefore takes that of a service with the same labels, if that is
// stricter. Services with the same labels are called twins. A twin's mode never relaxes that of a service.

// withTwinCommands returns the strictest of own and the modes that commands gave to the twins of a service.
func (m *Modes) withTwinCommands(s identity.Service, own Resolved) Resolved {
	if _, annotated := m.Labels[s.Namespace][s.Name]; annotated || len(m.Own) == 0 {
		return own
	}
	for _, twin := range m.catalog.Twins(s) {
		if mode, set := m.Own[twin]; set && mode > own.Mode {
			own = Resolved{mode, FromApplication}
		}
	}
	return own
}

// withTwinAnnotations is like withTwinCommands for the annotations of the namespace.
func (m *Modes) withTwinAnnotations(s identity.Service, own Resolved) Resolved {
	for _, twin := range m.catalog.Twins(s) {
		if mode, set := m.Labels[s.Namespace][twin.Name]; set && mode > own.Mode {
			own = Resolved{mode, FromAnnotation}
		}
	}
	return own
}

// borrowedMode returns a warning if a service has its mode only because of a twin, or "". Such a mode is fragile: a node that
// joins after the twin has ended may never learn of the twin.
func (m *Modes) borrowedMode(s identity.Service) string {
	mode := m.permanent(s, nil).Mode
	if m.isNamed(s) || m.OwnOf(m.Follows(s)) != nil || mode <= m.defaultOf(s.Namespace) || m.Resolve(s).Source == FromPolicy {
		return ""
	}
	for _, twin := range m.catalog.Twins(s) {
		_, annotated := m.Labels[s.Namespace][twin.Name]
		if (annotated || m.OwnOf(twin) != nil) && m.Of(twin) == mode {
			return fmt.Sprintf("%s is in mode %s because it has the labels of %s; make that permanent: %s",
				s, mode, twin, command.Mode(s.String(), mode.String()))
		}
	}
	return ""
}

// OrphanedPolicies returns a warning for each policy that selects no workload while an enforced service of its namespace
// lacks a policy, as after a change of labels or a rename. A policy for a service that may run again is not reported.
func (s *State) OrphanedPolicies(now time.Time) (out []string) {
	used := map[*policy.Policy]bool{}
	running := map[identity.Service]*identity.Workload{}
	unselected := map[string]identity.Service{} // by namespace, an enforced service that no policy selects by label
	for _, w := range s.View.Workloads {
		last := running[w.Service]
		isReplica := last != nil && last.SameLabels(w)
		if w.HostNetwork || isReplica {
			continue
		}
		running[w.Service] = w
		selected := s.markSelecting(w, used)
		if !selected && s.Modes.Of(w.Service) == policy.Enforce {
			unselected[w.Namespace] = w.Service
		}
	}
	if len(unselected) == 0 {
		return nil
	}
	for _, w := range s.View.Past(now) {
		replaced := slices.ContainsFunc(s.Modes.catalog.Twins(w.Service), func(twin identity.Service) bool { return running[twin] != nil })
		if !replaced {
			s.markSelecting(w, used)
		}
	}
	for _, p := range s.Policies.Set.Policies() {
		service, lacks := unselected[p.Namespace]
		if lacks && !used[p] && selectsByLabel(p) && !p.Spec.NoIsolation && len(out) < MaxReported {
			out = append(out, fmt.Sprintf("%s selects no workload, and %s is in mode enforce without a policy of its own; "+
				"if labels or names have changed, generate the policies again", p.Key(), service))
		}
	}
	return out
}

// markSelecting adds the policies that select a workload by its labels to a set, and reports whether there are any.
func (s *State) markSelecting(w *identity.Workload, set map[*policy.Policy]bool) (found bool) {
	for _, p := range slices.Concat(s.Policies.Set.About(w, policy.Ingress), s.Policies.Set.About(w, policy.Egress)) {
		if selectsByLabel(p) {
			set[p] = true
			found = true
		}
	}
	return found
}

func selectsByLabel(p *policy.Policy) bool {
	return len(p.Spec.PodSelector.MatchLabels)+len(p.Spec.PodSelector.MatchExpressions) > 0
}
