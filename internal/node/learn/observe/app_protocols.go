package observe

import (
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/appproto"
)

// Speaks records the application protocol of a connection, and returns the one that its edge had before.
func (ob *Observer) Speaks(k flow.Key, now flow.Application) (was flow.Application) {
	defer ob.markDirty()
	return ob.Graph.Speaks(k, now, appproto.Same)
}

// WithAppProtocols adds the application protocol of its edge to each flow.
func (ob *Observer) WithAppProtocols(list []api.Flow) []api.Flow {
	type edge struct {
		client, server, protocol string
		port                     uint16
	}
	protocols := map[edge]string{}
	for _, e := range ob.Graph.Edges() {
		if e.Application.Name != "" {
			protocols[edge{e.Client.String(), e.Server.String(), e.Protocol.String(), e.Port}] = e.Application.Name
		}
	}
	for i := range list {
		f := &list[i]
		if f.AppProtocol == "" {
			f.AppProtocol = protocols[edge{f.Client, f.Server, f.Protocol, f.Port}]
		}
	}
	return list
}
