package state

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Absence is a node that has not reported its calls, and whose services are known. The rules of a service decide only its
// own calls, and its own nodes see all of those. The evidence about any other service is therefore complete.
type Absence struct {
	Node     string
	Gap      string                    // the sentence that names the node and the cause
	Services map[identity.Service]bool // those that may have run there since its last report
}

// Absences are sorted by node.
type Absences []Absence

// GapsOf returns the gaps of the nodes that concern any selected service.
func (all Absences) GapsOf(selected func(identity.Service) bool) (gaps []string) {
	for _, a := range all {
		for s := range a.Services {
			if selected(s) {
				gaps = append(gaps, a.Gap)
				break
			}
		}
	}
	return Abridged(gaps)
}

// Abridged keeps a list of one line per node readable in a large cluster.
func Abridged(lines []string) []string {
	const shown = 20
	if len(lines) <= shown {
		return lines
	}
	return append(slices.Clone(lines[:shown]), fmt.Sprintf("and %d more", len(lines)-shown))
}

// WorkloadsByService returns a function that lists the workloads of a service, or a stand-in if it has none. The list is
// empty if its labels are unknown, so that any policy of its namespace may select it.
func WorkloadsByService(view *identity.View) func(identity.Service) []*identity.Workload {
	listed := map[identity.Service][]*identity.Workload{}
	for _, w := range view.Workloads {
		listed[w.Service] = append(listed[w.Service], w)
	}
	return func(s identity.Service) []*identity.Workload {
		if len(listed[s]) == 0 {
			if w := view.StandIn(s); w != nil {
				return []*identity.Workload{w}
			}
		}
		return listed[s]
	}
}

// Deciding returns the active policies that apply to a workload, and the AddressGroups that they name.
func (snap *Policies) Deciding(w *identity.Workload) (keys []policy.Key) {
	for _, p := range snap.Set.Applying(w) {
		keys = append(keys, p.Key())
		for _, r := range slices.Concat(p.Rules(policy.Ingress), p.Rules(policy.Egress)) {
			for _, peer := range r.Peers {
				if peer.AddressGroup != "" {
					keys = append(keys, policy.Key{Kind: policy.KindAddressGroup, Name: peer.AddressGroup})
				}
			}
		}
	}
	return keys
}
