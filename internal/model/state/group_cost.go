package state

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Limits of AddressGroups. A copy of a CIDR in the rules of one workload takes about 1 KiB of kernel memory.
const (
	// LargeGroup is the number of CIDRs from which a group is large. A node keeps one shared copy of a large denied group
	// where it can. Only copies of large groups count toward the limits below.
	LargeGroup = 256
	// NotableCopies is the number of copies on one node from which previews and the status state their cost.
	NotableCopies = 32_768
	// MaxCopies is the number of copies on one node beyond which a change is refused.
	MaxCopies = 524_288
)

// NodeSees reports whether its node can filter a direction of a workload.
type NodeSees func(*identity.Workload, policy.Direction) bool

// Copies counts the CIDRs of large groups in the rules of the workloads of one node.
type Copies struct {
	Node string
	N    int
}

func (c Copies) String() string {
	return fmt.Sprintf("workloads on node %s need their own copies of large AddressGroups, which take about %d MiB of kernel memory "+
		"(limit %d MiB); select fewer workloads, or use Deny rules that the node can share "+
		"(not after an Allow for a dnsName, on macvlan, or on a bridge without br_netfilter)", c.Node, c.N>>10, MaxCopies>>10)
}

// PlaceGroups returns where the large groups of a workload are enforced in a mode. Only enforcement needs the node's
// rules: in alert mode the daemon evaluates the flow log, and in learn mode no rules have entries.
func PlaceGroups(split *policy.GroupSplit, v *identity.View, w *identity.Workload, mode policy.Mode, sees NodeSees) policy.Placement {
	at := split.Place(v, w, func(d policy.Direction) bool { return mode != policy.Enforce || sees(w, d) })
	if mode == policy.Learn {
		return policy.Placement{Set: at.Set}
	}
	return at
}

// MostCopies returns the copies on the node that has the most. now applies to the modes of the state, and enforced to the
// case that every workload is in enforce mode. For workloads on other nodes it is an estimate: it assumes that all
// replicas of a service need the same copies, and that their nodes can filter.
func (s *State) MostCopies(sees NodeSees) (now, enforced Copies) {
	if s.View == nil {
		return now, enforced
	}
	split := policy.NewGroupSplit(LargeGroup).Next(s.Policies.Set, s.View)
	if !split.HasLargeGroups() {
		return now, enforced
	}
	seesLocal := func(w *identity.Workload, d policy.Direction) bool { return !w.Local || sees == nil || sees(w, d) }
	remoteCopies := map[identity.Service]int{} // of one replica on another node
	byNode := map[string]struct{ now, enforced int }{}
	for _, w := range s.View.Workloads {
		if w.HostNetwork || len(w.Addrs) == 0 {
			continue
		}
		ifEnforced, known := remoteCopies[w.Service]
		if !known || w.Local {
			ifEnforced = PlaceGroups(split, s.View, w, policy.Enforce, seesLocal).Copies
		}
		if !w.Local {
			remoteCopies[w.Service] = ifEnforced
		}
		if ifEnforced == 0 {
			continue
		}
		node := s.View.NodeNameOf(w)
		sum := byNode[node]
		mode := s.ModeOf(identity.Peer{Kind: identity.Pod, Workload: w})
		sum.now += PlaceGroups(split, s.View, w, mode, seesLocal).Copies
		sum.enforced += ifEnforced
		byNode[node] = sum
		now = now.orMore(Copies{node, sum.now})
		enforced = enforced.orMore(Copies{node, sum.enforced})
	}
	return now, enforced
}

// orMore returns o if it has more copies than c, and otherwise c.
func (c Copies) orMore(o Copies) Copies {
	if o.N > c.N {
		return o
	}
	return c
}
