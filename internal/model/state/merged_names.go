package state

import (
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxMergedListed limits the workloads that one warning names.
const maxMergedListed = 3

// MergedNames returns warnings about the services that v0.5.0 merged by their names: those that are still merged, and
// policies for those that are not. See [identity.Workload.MergedService].
func (s *State) MergedNames() (out []string) {
	sharing := map[identity.Service][]string{}
	missed := map[policy.Key][]string{}
	for _, w := range s.View.Workloads {
		merged, ok := w.MergedService()
		if !ok || w.HostNetwork {
			continue
		}
		if w.Service == merged {
			sharing[merged] = append(sharing[merged], w.Name)
			continue
		}
		for p := range s.selectingOnlyAs(w, merged) {
			missed[p.Key()] = append(missed[p.Key()], w.Name)
		}
	}

	list := func(names []string) string { return count.List(slices.Sorted(slices.Values(names)), maxMergedListed) }
	for service, names := range sharing {
		if len(names) > 1 {
			out = append(out, fmt.Sprintf("%s share the permissions of %s, because an earlier release merged their names; "+
				"to separate them, give each its own value of the label %s, and protect them again",
				list(names), service, identity.ServiceNameLabel))
		}
	}
	for key, names := range missed {
		out = append(out, fmt.Sprintf("%s does not select %s, because numbers and hashes are now part of a service's name; "+
			"generate the policies again, or name the service with the label %s", key, list(names), identity.ServiceNameLabel))
	}
	slices.Sort(out)
	return out[:min(len(out), MaxReported)]
}

// selectingOnlyAs returns the policies that would select a workload only if it belonged to its merged service.
func (s *State) selectingOnlyAs(w *identity.Workload, merged identity.Service) map[*policy.Policy]bool {
	for _, other := range s.View.WithServiceLabel(identity.LabelValue(merged.Name)) {
		if _, isMerged := other.MergedService(); other.Service == merged && !isMerged {
			return nil // the policies are for a service that really has this name
		}
	}

	former := *w
	former.ID = "merged:" + w.ID
	former.Service = merged
	if w.Labels[directory.ContainerLabel] != "" {
		former.Labels = maps.Clone(w.Labels)
		former.Labels[directory.ContainerLabel] = merged.Name
	}

	before := map[*policy.Policy]bool{}
	now := map[*policy.Policy]bool{}
	s.markSelecting(&former, before)
	s.markSelecting(w, now)
	maps.DeleteFunc(before, func(p *policy.Policy, _ bool) bool { return now[p] })
	return before
}
