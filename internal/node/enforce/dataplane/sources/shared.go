package sources

import (
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// sharedPrefix starts the ID of the entry that represents a shared address in the identity index.
const sharedPrefix = "shared-address:"

// IsSharedAddress reports whether an entry of the identity index represents a shared address, not a container.
func IsSharedAddress(w *identity.Workload) bool { return strings.HasPrefix(w.ID, sharedPrefix) }

// Granted returns the grant of a workload, without shared addresses that belong to a container or to this node.
func Granted(set *policy.Set, view *identity.View, w *identity.Workload) policy.Grant {
	if !set.HasGrants() {
		return policy.Grant{}
	}
	g := set.Grant(view, w)
	g.Shared = slices.DeleteFunc(g.Shared, func(a netip.Addr) bool { return taken(view, a) })
	return g
}

// Shares reports whether a workload is granted a shared address. Any new workload can suspend such a grant.
func Shares(set *policy.Set, view *identity.View, w *identity.Workload) bool {
	return set.HasGrants() && len(set.Grant(view, w).Shared) > 0
}

// Identities enters shared addresses in an identity index with the labels of a workload that may use them.
// Every node derives the entries from policy, so a failover changes no rule. The zero value is ready, and it is
// safe for concurrent use.
type Identities struct {
	mu         sync.Mutex
	set        *policy.Set
	generation uint64
	entered    map[netip.Addr]*identity.Workload
}

// Sync updates the index after a change of policies or workloads.
func (s *Identities) Sync(set *policy.Set, index *identity.Index) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !set.HasGrants() && len(s.entered) == 0 {
		return
	}
	view := index.View()
	upToDate := set == s.set && !s.affectedLocked(view)
	s.set = set
	s.generation = view.Generation
	if upToDate {
		return
	}
	owners := sharedOwners(set, view)
	for a := range s.entered {
		if owners[a] == nil {
			index.Withdraw(sharedPrefix+a.String(), identity.SourceInventory)
		}
	}
	for a, w := range owners {
		if w == nil {
			continue
		}
		index.Upsert(identity.Workload{
			ID:              sharedPrefix + a.String(),
			Namespace:       w.Namespace,
			Name:            w.Service.Name + "@" + a.String(),
			Node:            w.Node,
			Labels:          w.Labels,
			NamespaceLabels: w.NamespaceLabels,
			Service:         w.Service,
			Ports:           w.Ports,
			ServiceAccount:  w.ServiceAccount,
			Addrs:           []netip.Addr{a},
			Source:          identity.SourceInventory,
		})
	}
	s.entered = owners
}

func (s *Identities) affectedLocked(view *identity.View) bool {
	known := func(a netip.Addr) bool {
		_, ok := s.entered[a]
		return ok
	}
	matters := func(w *identity.Workload) bool {
		if w == nil || IsSharedAddress(w) {
			return false
		}
		return slices.ContainsFunc(w.Addrs, known) || Shares(s.set, view, w)
	}
	delta := view.Since(s.generation)
	changeMatters := func(c identity.Change) bool { return matters(c.Before) || matters(c.After) }
	return delta.Whole || delta.OwnNode || slices.ContainsFunc(delta.Changes, changeMatters)
}

// sharedOwners chooses for each shared address the first workload by name that may use it. The value is nil
// while the address belongs to a container or a node.
func sharedOwners(set *policy.Set, view *identity.View) map[netip.Addr]*identity.Workload {
	owners := map[netip.Addr]*identity.Workload{}
	for _, w := range view.Workloads {
		if IsSharedAddress(w) || len(w.Addrs) == 0 {
			continue
		}
		for _, a := range set.Grant(view, w).Shared {
			first := owners[a]
			if taken(view, a) {
				owners[a] = nil
			} else if first == nil || w.Namespace+"/"+w.Name < first.Namespace+"/"+first.Name {
				owners[a] = w
			}
		}
	}
	return owners
}

// taken reports whether an address belongs to a container or to this node.
func taken(view *identity.View, a netip.Addr) bool {
	p := view.Peer(a)
	isContainer := p.Kind == identity.Pod && !IsSharedAddress(p.Workload)
	return isContainer || p.Kind == identity.Node
}
