package attach

import (
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// withOriginalClients replaces the node by the clients that it masquerades in the open connections of an adopted workload.
// The node's filter reports only the connections that began after the workload had rules.
func (h *Handler) withOriginalClients(w dataplane.Workload, list []procinfo.OpenConnection) (out []procinfo.OpenConnection) {
	if w.Record().StartSeen {
		return list
	}
	view := h.index.View()
	for _, c := range list {
		var clients []netip.Addr
		if c.Direction == policy.Ingress && view.Peer(c.Client).Kind == identity.Node {
			clients = h.dataplane.OriginalClients(c.Client, netip.AddrPortFrom(c.Server, c.Port))
		}
		if len(clients) == 0 {
			clients = []netip.Addr{c.Client}
		}
		c.Exchanges /= uint64(len(clients)) // the sockets do not show whose they are
		for _, client := range clients {
			c.Client = client
			out = append(out, c)
		}
	}
	return out
}
