package simulate

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Through records that the clients called a Service address. It adds the ready backends of the edge's service whose
// labels differ from those of its Servers, because the next call may reach any of them.
func (e *Edge) Through(view *identity.View, service netip.AddrPort) {
	e.Via = view.Peer(service.Addr())
	e.ViaPort = service.Port()
	for _, b := range view.Backends(identity.VIPKey{Addr: service.Addr(), Protocol: e.Protocol, Port: service.Port()}) {
		w := b.Workload
		if w.Unready || w.HostNetwork || b.Port != e.Port || w.Service.String() != e.Server {
			continue
		}
		sameLabels := func(p identity.Peer) bool { return p.Workload != nil && p.Workload.SameLabels(w) }
		if !slices.ContainsFunc(e.Servers, sameLabels) {
			e.Servers = append(slices.Clip(e.Servers), identity.Peer{Kind: identity.Pod, Addr: w.Addrs[0], Workload: w})
		}
	}
}

// otherBackends returns a remark if the client of a denied edge can still reach other backends of
// the Service that it called.
func (w *World) otherBackends(e *Edge, q policy.Connection) string {
	if e.Via.Kind != identity.VIP {
		return ""
	}
	q.Server = e.Via
	q.Port = e.ViaPort
	d := w.Judge(q).Ingress
	if d.AllowedBackends == 0 {
		return ""
	}
	return fmt.Sprintf("; service %s: %d of %d backends allowed", e.Via, d.AllowedBackends, d.Backends)
}
