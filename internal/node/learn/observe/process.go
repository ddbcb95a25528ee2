package observe

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/program"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// findProcess returns the client process of a new, unfamiliar or denied connection, and adds it to the edge. It runs
// immediately because many processes are short-lived.
func (ob *Observer) findProcess(c *Call, l *Lesson) *flow.Process {
	r := &c.Record
	tcpOrUDP := r.Protocol == identity.TCP || r.Protocol == identity.UDP
	hasSocket := tcpOrUDP && r.Sensor == flow.InNamespace
	alerts := l.Unfamiliar || l.Kind == flow.Denied || r.Verdict != policy.Allow
	if r.Late || !hasSocket || !(alerts || l.Sighting.New) {
		return nil
	}
	if r.Repeat {
		return ob.findRepeater(c, l)
	}

	var process *flow.Process
	if w := ob.dataplane.OfPeer(c.Client); w != nil && r.ClientPort != 0 {
		process = ob.processes.Of(w.Record().NetNS, dialled(c.view, r))
		if process != nil && process.NotInImage != "" && ob.setup.AcceptsPrograms(l.Sighting.Key.Client.Service) {
			process.NotInImage = ""
		}
	} else if c.Client.Kind == identity.Node && c.Server.Workload != nil && alerts {
		process = ob.processes.OnNode(dialled(c.view, r), publishedAs(c.Server.Workload, r), c.view.NodeAddrs)
	}
	if process != nil {
		for _, k := range append([]flow.Key{l.Sighting.Key}, l.Sighting.More...) {
			ob.Graph.OpenedBy(k, *process)
		}
	}
	return process
}

// findRepeater returns a program that was not in the image, if one is among those that repeat a denied TCP call. The
// kernel logs only the first call of a minute, which another program may have made.
func (ob *Observer) findRepeater(c *Call, l *Lesson) *flow.Process {
	w := ob.dataplane.OfPeer(c.Client)
	if w == nil || c.Record.Protocol != identity.TCP || ob.setup.AcceptsPrograms(l.Sighting.Key.Client.Service) {
		return nil
	}
	return ob.repeaters.NotInImage(w.Record().NetNS, dialled(c.view, &c.Record))
}

// refusePrograms revokes the decision that a service may run programs that were not in its image.
func (ob *Observer) refusePrograms(ctx context.Context, name string) error {
	service, err := identity.ParseService(name)
	if err != nil {
		return api.Errorf(api.BadRequest, "client: %v", err)
	}
	ob.setup.DecidePrograms(service.String(), false, "")
	ob.audit.Record(ctx, "review", api.AuditChange{Name: program.Subject + " of " + service.String(), After: "refused"})
	return nil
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
			to.Server = k.Addr
			to.Port = k.Port
			out = append(out, to)
		}
	})
	return out
}

// publishedAs returns the ports of the node that lead to the server's port of a record.
func publishedAs(server *identity.Workload, r *flow.Record) (ports []uint16) {
	for _, p := range server.HostPorts {
		if p.Protocol == r.Protocol && p.Target == r.Port {
			ports = append(ports, p.Port)
		}
	}
	return ports
}
