package state

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A quarantine holds at both ends, so it does not depend on the rules of its own workload. Peers in mode enforce deny its
// addresses. The node of a client in any mode drops the first packet that a Service sends to it, so that the proxy
// balances the retransmission again. Only its own node knows the quarantine of a response.

// RefusalRule is the rule by which a workload denies a peer that is in quarantine.
const RefusalRule = "built-in quarantine"

// Refusals are the quarantined peers as the rules of other workloads need them. They are immutable, and nil if there are
// none.
type Refusals struct {
	peers    []refusedPeer
	ports    []identity.VIPKey      // the Service ports that have only quarantined backends
	backends []policy.DeniedBackend // the quarantined backends of all other Service ports
}

type refusedPeer struct {
	addr  netip.Addr
	id    string
	owner string // of the address; it differs from id if a workload of another network has the address too
}

// Refusals returns the peers that the workloads of this node refuse.
func (s *State) Refusals() *Refusals {
	r := &Refusals{}
	for _, w := range s.quarantinedWorkloads() {
		for _, a := range w.Addrs {
			owner := s.View.Owner(a)
			if owner != nil {
				r.peers = append(r.peers, refusedPeer{a, w.ID, owner.ID})
			}
			if owner != nil && owner.ID == w.ID {
				r.addBackend(s, a)
			}
		}
	}
	if len(r.peers) == 0 {
		return nil
	}
	return r
}

// quarantinedWorkloads returns the workloads that are in quarantine, sorted by ID.
func (s *State) quarantinedWorkloads() []*identity.Workload {
	namespaces, found := map[string]bool{}, map[string]*identity.Workload{}
	for target := range s.Ordered.Sets() {
		namespaces[target.Namespace] = true
	}
	for namespace := range namespaces {
		for _, w := range s.View.In(namespace) {
			if s.Ordered.Covers(w) {
				found[w.ID] = w
			}
		}
	}
	for id := range s.Quarantines {
		if w := s.View.Workload(id); w != nil {
			found[id] = w
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b *identity.Workload) int { return cmp.Compare(a.ID, b.ID) })
}

// addBackend adds the Service ports that lead to a quarantined address.
func (r *Refusals) addBackend(s *State, a netip.Addr) {
	ports := ServicePorts(s.View, a)
	byAddress := func(x, y identity.VIPKey) int {
		return cmp.Or(x.Addr.Compare(y.Addr), cmp.Compare(x.Protocol, y.Protocol), cmp.Compare(x.Port, y.Port))
	}
	isFree := func(b identity.Backend) bool { return s.QuarantineOf(b.Workload) == nil }
	for _, key := range slices.SortedFunc(maps.Keys(ports), byAddress) {
		switch {
		case key.Addr.Is4() != a.Is4():
		case slices.ContainsFunc(s.View.Backends(key), isFree):
			r.backends = append(r.backends, policy.DeniedBackend{Service: key, Backend: netip.AddrPortFrom(a, ports[key])})
		case !slices.Contains(r.ports, key):
			r.ports = append(r.ports, key)
		}
	}
}

// Equal reports whether two values lead to the same rules.
func (r *Refusals) Equal(o *Refusals) bool {
	if r == nil || o == nil {
		return r == o
	}
	return slices.Equal(r.peers, o.peers) && slices.Equal(r.ports, o.ports) && slices.Equal(r.backends, o.backends)
}

// Backends returns the backends to which no node lets a Service send a connection. The caller must not change them.
func (r *Refusals) Backends() []policy.DeniedBackend {
	if r == nil {
		return nil
	}
	return r.backends
}

// Deny returns one side of a workload in mode enforce, without the calls from or to quarantined peers. It is idempotent.
func (r *Refusals) Deny(view *identity.View, me *identity.Workload, dir policy.Direction, side policy.Side) policy.Side {
	if r == nil {
		return side
	}
	for _, p := range r.peers {
		owner := view.OwnerFor(me, p.addr)
		if owner != nil && owner.ID == p.id && p.id != me.ID && mayAllow(side, p.addr) {
			side.Denied = side.Denied.With(p.addr, EntriesOf(p.addr, portset.All, RefusalRule)...)
		}
	}
	if dir == policy.Ingress {
		return side
	}

	for _, key := range r.ports {
		denied := side.Denied.At(key.Addr)
		isDenied := slices.ContainsFunc(denied, func(e policy.Entry) bool { return e.Covers(key.Protocol, key.Port) })
		if !isDenied && mayAllow(side, key.Addr) {
			added := EntriesOf(key.Addr, portset.Range(key.Protocol, key.Port, key.Port), RefusalRule)
			side.Denied = side.Denied.With(key.Addr, slices.Concat(denied, added)...)
		}
	}
	return side
}

// mayAllow reports whether a side can have a permission for an address. A name can lead to any address.
func mayAllow(side policy.Side, a netip.Addr) bool {
	for range side.Entries.Around(a) {
		return true
	}
	return !side.Isolated || len(side.Names) > 0 || len(side.Entries.At(a)) > 0
}

// refusing returns the decision at an end that is not in quarantine, given that of its policies.
func (s *State) refusing(c policy.Connection, dir policy.Direction, d policy.SideDecision) policy.SideDecision {
	end, other := c.Client, c.Server
	if dir == policy.Ingress {
		end, other = other, end
	}
	if d.Verdict != policy.Allow || !s.HasQuarantines() || end.Workload == nil || end.Workload.HostNetwork {
		return d
	}

	var peers []*identity.Workload
	if other.Workload != nil {
		peers = append(peers, other.Workload)
	} else if dir == policy.Egress && other.Kind != identity.Node {
		for _, b := range s.View.Backends(identity.VIPKey{Addr: other.Addr, Protocol: c.Protocol, Port: c.Port}) {
			peers = append(peers, b.Workload)
		}
	}
	isFree := func(w *identity.Workload) bool { return s.knownQuarantine(end.Workload, w) == nil }
	if len(peers) == 0 || slices.ContainsFunc(peers, isFree) || !s.Enforces(end.Workload) {
		return d
	}

	why := WorkloadTarget(peers[0]).Sentence(s.View, s.knownQuarantine(end.Workload, peers[0]))
	return policy.SideDecision{
		Isolated: d.Isolated, Policies: d.Policies, OnDeny: d.OnDeny,
		Verdict: policy.Deny, Rule: RefusalRule, Reason: why, Note: why,
	}
}

// knownQuarantine returns the set of a peer's quarantine if the node of a workload knows it, or nil.
func (s *State) knownQuarantine(w, peer *identity.Workload) *policy.Set {
	if set := s.Ordered.setOf(peer); set != nil || NodeOf(s.View, w) != NodeOf(s.View, peer) {
		return set
	}
	return s.Quarantines[peer.ID]
}
