package state

import (
	"maps"
	"slices"
)

// MayEnforce reports whether a workload, running or not, is quarantined or could be restricted by a policy in mode
// enforce, now or after the emergency switch. It compares namespaces and not selectors, so it errs towards true.
func (s *State) MayEnforce() bool {
	if s.HasQuarantines() || len(s.Unreadable) > 0 {
		return true
	}
	namespaces := map[string]bool{}
	for _, p := range s.Policies.Set.Policies() {
		namespaces[p.Key().Namespace] = true
	}

	// A cluster-wide policy applies in all namespaces. The empty name stands for those without settings.
	lifted := s.Modes.Lifted()
	if namespaces[""] {
		for _, service := range lifted.Named() {
			namespaces[service.Namespace] = true
		}
		for namespace := range lifted.cfg.Namespaces {
			namespaces[namespace] = true
		}
	}
	return slices.ContainsFunc(slices.Collect(maps.Keys(namespaces)), lifted.enforcesIn)
}
