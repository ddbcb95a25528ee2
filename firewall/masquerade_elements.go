package firewall

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Sets of workloads by how they are judged.
const (
	heldSet   = "workloads" // all
	judgedSet = "judged"    // ingress is judged
	openSet   = "open"      // what ingress does not deny is allowed
	alertSet  = "alerted"   // nothing is stopped
	itselfSet = "itself"    // each with its own address: a denied block that holds it does not mean it
)

// masqueradedSets are a workload's parts of the static sets, by set.
type masqueradedSets map[string]masqueradedSet

// masqueradedSet has one element for each address of a workload and each element of clients.
type masqueradedSet struct {
	own     []string // sorted
	clients *Set     // nil: the addresses are the elements
}

// masqueraded are the elements of one workload: those of its ingress sets, with its address before each. Entries of
// self are what it may not ask itself through a Service.
func masqueraded(spec Spec, self []policy.Entry) masqueradedSets {
	side := spec.written(policy.Ingress)
	denied := side.denied.list
	for _, e := range self {
		denied = denied.With(e.Peer.Addr(), append(slices.Clone(denied.At(e.Peer.Addr())), e)...)
	}
	allowed, refused := &written{list: side.allowed.list, but: denied}, &written{list: denied}
	judged, out := spec.judges(policy.Ingress) || len(self) > 0, masqueradedSets{}
	for _, s := range families {
		own := s.ownKeys(spec)
		for name, member := range map[string]bool{heldSet: true, judgedSet: judged, openSet: !spec.isolates(policy.Ingress), alertSet: spec.Mode != policy.Enforce} {
			if member {
				out[name+s.digit()] = masqueradedSet{own: own}
			}
		}
		var pairs []string
		for _, a := range own {
			pairs = append(pairs, a+a)
		}
		out[itselfSet+s.digit()] = masqueradedSet{own: pairs}
		if !judged {
			continue
		}
		for _, set := range append(s.allowed(policy.Ingress, allowed), s.denied(policy.Ingress, deniesPort|deniesPeer|deniesNets|deniesTypes, refused)...) {
			out[set.Name] = masqueradedSet{own, set}
		}
	}
	return out
}

// ownKeys returns the workload's addresses of this family as sorted keys.
func (s ruleFamily) ownKeys(spec Spec) (keys []string) {
	for _, ifc := range spec.Interfaces {
		for _, a := range ifc.Addrs {
			if a = a.Unmap(); a.Is6() == s.v6 {
				keys = append(keys, string(a.AsSlice()))
			}
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// changes returns the elements to delete and to add. If only clients differ, its cost follows their number.
func (m masqueradedSet) changes(to masqueradedSet, memo map[any]any) (del, add []Element) {
	if m.clients == nil || to.clients == nil || !slices.Equal(m.own, to.own) {
		return nft.DiffElements(m.elements(), to.elements())
	}
	del, add = m.clients.Source.Changes(to.clients.Source, memo)
	return m.rekeyed(del), m.rekeyed(add)
}

func (m masqueradedSet) elements() (out []Element) {
	if m.clients != nil && len(m.own) > 0 {
		return m.rekeyed(m.clients.Elements())
	}
	for _, a := range m.own {
		out = append(out, Element{Key: a})
	}
	return out
}

// rekeyed puts each of the workload's addresses before elements of clients, and the client's address last.
func (m masqueradedSet) rekeyed(list []Element) (out []Element) {
	n := m.clients.Key[0].Padded()
	for _, own := range m.own {
		turn := func(k string) string {
			if k == "" {
				return ""
			}
			return own + k[n:] + k[:n]
		}
		for _, e := range list {
			out = append(out, Element{Key: turn(e.Key), End: turn(e.End)})
		}
	}
	nft.SortElements(out)
	return out
}
