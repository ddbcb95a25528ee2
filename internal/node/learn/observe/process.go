package observe

import (
	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// findProcess adds the client process to a new, unusual or denied case. It runs immediately because many processes
// are short-lived.
func (ob *Observer) findProcess(c *alert.Case) {
	r := &c.Record
	if r.Late || r.Repeat || r.Event != flow.NewConnection && r.Event != flow.Denied || r.Protocol != identity.TCP && r.Protocol != identity.UDP ||
		r.ClientPort == 0 || r.Sensor != flow.InNamespace {
		return
	}
	unusual := c.Sighting.New || r.Event == flow.Denied || r.Verdict != policy.Allow || !c.Known || c.NewHost
	w := ob.dataplane.OfPeer(c.Client)
	if !unusual || w == nil {
		return
	}
	if c.Process = ob.processes.Of(w.Record().NetNS, dialled(ob.index.View(), r)); c.Process != nil {
		for _, k := range append([]flow.Key{c.Sighting.Key}, c.Sighting.More...) {
			ob.Graph.OpenedBy(k, *c.Process)
		}
	}
}

// maxFronts limits the Services' addresses by which a client may have called a server.
const maxFronts = 8

// dialled lists the destinations that the client's socket may have for a record: the server itself, or a Service in
// front of it, which the server's end cannot see.
func dialled(view *identity.View, r *flow.Record) []flow.Record {
	out := []flow.Record{*r}
	view.Fronts(identity.Single(r.Server), func(k identity.VIPKey) {
		if k.Protocol == r.Protocol && k.Addr.Is4() == r.Server.Is4() && len(out) <= maxFronts {
			to := *r
			to.Server, to.Port = k.Addr, k.Port
			out = append(out, to)
		}
	})
	return out
}
