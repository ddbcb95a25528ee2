package backends

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// DeniedClients finds the clients that one backend must drop itself, because they may call its Service but not this
// backend, and no filter on their node sees that. After a change of other workloads it evaluates only those. It is safe
// for concurrent use.
type DeniedClients struct {
	mu         sync.Mutex
	set        *policy.Set
	server     *identity.Workload
	generation uint64
	ports      map[identity.VIPKey]servicePort
	denied     map[string][]ruleset.Access // by the ID of the client, whatever its mode is
}

// servicePort is a port of a Service that leads to the backend.
type servicePort struct {
	backend netip.AddrPort
	uneven  *policy.Affected // the clients that may be denied only some of its backends; nil if there are none
}

// Of returns the sorted connections that a workload drops for their clients.
func (d *DeniedClients) Of(s *state.State, server *identity.Workload) (out []ruleset.Access) {
	if !server.BypassesNode || s.View.Partial {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.follow(s, server)

	for id, list := range d.denied {
		client := s.View.Workload(id)
		if client == nil {
			continue
		}
		followsPolicies := s.QuarantineOf(client) != nil || s.SetOf(id) == s.Policies.Set && s.UnreadableFor(id) == ""
		if !followsPolicies || !s.Enforces(client) {
			continue
		}
		for _, a := range list {
			if s.View.OwnerFor(server, a.Peer) == client {
				out = append(out, a)
			}
		}
	}
	slices.SortFunc(out, CompareAccess)
	return slices.Compact(out)
}

// CompareAccess is the order of the result of [DeniedClients.Of].
func CompareAccess(a, b ruleset.Access) int {
	return cmp.Or(a.Peer.Compare(b.Peer), cmp.Compare(a.Proto, b.Proto), cmp.Compare(a.Port, b.Port))
}

// follow brings the denied clients up to date.
func (d *DeniedClients) follow(s *state.State, server *identity.Workload) {
	change := s.View.Since(d.generation)
	same := d.set == s.Policies.Set && d.server == server && !d.concerns(change)
	d.set, d.server, d.generation = s.Policies.Set, server, s.View.Generation
	if same {
		for _, c := range change.Changes {
			id := cmp.Or(c.After, c.Before).ID
			delete(d.denied, id)
			d.evaluate(s, s.View.Workload(id))
		}
		return
	}

	d.ports, d.denied = map[identity.VIPKey]servicePort{}, map[string][]ruleset.Access{}
	anyUneven := false
	for _, a := range server.Addrs {
		for key, port := range state.ServicePorts(s.View, a) {
			d.ports[key] = servicePort{netip.AddrPortFrom(a, port), d.set.UnevenClients(s.View, key)}
			anyUneven = anyUneven || d.ports[key].uneven != nil
		}
	}
	if anyUneven {
		for _, client := range s.View.Workloads {
			d.evaluate(s, client)
		}
	}
}

// concerns reports whether a change can alter the result for a client that has not changed itself.
func (d *DeniedClients) concerns(change identity.Delta) bool {
	leadsHere := func(key identity.VIPKey) bool { _, known := d.ports[key]; return known }
	blocks := change.Whole || change.World || change.Cluster || change.OwnNode
	return blocks || len(change.Hosts)+len(change.Services) > 0 || slices.ContainsFunc(change.VIPs, leadsHere)
}

// evaluate records the connections of a client, which may be nil.
func (d *DeniedClients) evaluate(s *state.State, client *identity.Workload) {
	if client == nil || client.HostNetwork || client.ID == d.server.ID {
		return
	}
	e := evaluator{set: d.set, view: s.View, client: client, names: func(netip.Addr) []string { return nil }}
	for key, p := range d.ports {
		if p.uneven == nil || !p.uneven.Includes(client) || !s.DeniedOnEveryPath(client, key.Protocol, p.backend) || !e.allowsPort(key) {
			continue
		}
		for _, a := range client.Addrs {
			if a.Is4() == key.Addr.Is4() {
				d.denied[client.ID] = append(d.denied[client.ID], ruleset.Access{Peer: a, Proto: key.Protocol, Port: p.backend.Port()})
			}
		}
	}
}
