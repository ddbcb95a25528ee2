package attach

import (
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// withOriginalClients rewrites the open connections of an adopted workload that appear to come from the node because the
// node masquerades their clients. Each is replaced by one connection for every original client. This is needed because
// the node's filter reports only the connections that began after the workload had rules.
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
		c.Exchanges /= uint64(len(clients)) // split evenly, because a socket does not show its original client
		for _, client := range clients {
			c.Client = client
			out = append(out, c)
		}
	}
	return out
}
