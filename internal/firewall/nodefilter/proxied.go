package nodefilter

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A workload cannot tell the connections of a proxy from the node's own. The table for published ports can, because it
// records who called the proxy.

// Fronts returns the addresses under which a port of a local workload is published.
func (f *Filter) Fronts(protocol identity.Protocol, server netip.AddrPort) []netip.AddrPort {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.fronts(protocol, server)
}

func (f *Filter) fronts(protocol identity.Protocol, server netip.AddrPort) (out []netip.AddrPort) {
	if w := f.workloads.owner(server.Addr()); w != nil {
		for _, p := range w.ingress.Published {
			if p.Protocol == protocol && p.Port == server.Port() {
				out = append(out, p.Host)
			}
		}
	}
	return out
}

// callers says who has recently called a published port.
type callers struct {
	node   bool // a client in the node's own network
	others bool // through the proxy
}

// callersOf returns the callers of the published ports that lead to the server of a record. The table keeps them for as
// long as the workload keeps its own record. fresh includes those since the latest reading.
func (f *Filter) callersOf(r flow.Record, fresh bool) (found callers) {
	fronts := f.fronts(r.Protocol, netip.AddrPortFrom(r.Server, r.Port))
	if len(fronts) == 0 {
		return found
	}
	enforces := f.workloads.owner(r.Server).ingress.Spec.Mode == policy.Enforce
	add := func(set, key string) {
		c := decodeFlow(key)
		switch {
		case c.Protocol != r.Protocol || !slices.ContainsFunc(fronts, func(a netip.AddrPort) bool { return a.Port() == c.Port }):
		case strings.HasPrefix(set, ownCallsSet):
			found.node = true
		case !enforces || !strings.HasPrefix(set, refusedSet):
			found.others = true
		}
	}

	for e := range f.published.counters {
		add(e.set, e.Key)
	}
	for _, s := range f.published.table.Sets {
		if fresh && ruleset.OnlyReports(s) { // after an error, the latest reading has to do
			_ = f.kernel.eachElement(f.published.table, s, func(key string, _ uint64) { add(s.Name, key) })
		}
	}
	return found
}

// proxied reports whether only other clients have called the published ports that lead to the server of a record.
func (f *Filter) proxied(r flow.Record) bool { return f.callersOf(r, true) == callers{others: true} }

// NodeUsesFront reports whether the node itself has recently called a published port that leads to the server of a record.
func (f *Filter) NodeUsesFront(r flow.Record) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.callersOf(r, true).node
}

// readPublished returns the calls to published ports. It includes the node's own only where the proxy has other clients:
// the workload has one message and one counter for all of these.
func (f *Filter) readPublished() (records []flow.Record, _ error) {
	var own []flow.Record
	err := f.published.read(f.kernel, func(h hit) {
		r := decodeFlow(h.key)
		b, found := f.bindingOf(r)
		if !found {
			return
		}
		r.Server, r.Port = b.target(r.Client), b.Port.Port
		if !strings.HasPrefix(h.set.Name, ownCallsSet) {
			records = append(records, b.w.ingressRecord(r, h))
		} else {
			own = append(own, b.w.ingressRecord(r, h))
		}
	})
	isLogged := func(r flow.Record) bool { return !f.callersOf(r, false).others }
	return append(records, slices.DeleteFunc(own, isLogged)...), err
}
