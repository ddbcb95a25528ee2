package observe

import (
	"context"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/text/program"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// findProcess returns the client process of a new, unfamiliar or denied connection, and adds it to the edge. For other
// connections it returns only a program that was not in the image. It runs immediately because many processes are short-lived.
func (ob *Observer) findProcess(c *Call, l *Lesson) *flow.Process {
	r := &c.Record
	tcpOrUDP := r.Protocol == identity.TCP || r.Protocol == identity.UDP
	hasSocket := tcpOrUDP && r.Sensor == flow.InNamespace
	alerts := l.Unfamiliar || l.Kind == flow.Denied || r.Verdict != policy.Allow
	if r.Activity > 0 && r.Direction == policy.Egress { // the connection was open before its workload was adopted
		routine.Wake(ob.foreign.wake)
	}
	switch {
	case r.Late || !hasSocket:
		return nil
	case !alerts && !l.Sighting.New:
		return ob.findForeignCaller(c, l)
	case r.Repeat:
		return ob.findRepeater(c, l)
	}

	var process *flow.Process
	if w := ob.dataplane.OfPeer(c.Client); w != nil && r.ClientPort != 0 {
		process = procinfo.NameSidecar(ob.processes.Of(w.Record().NetNS, dialled(c.view, r)), w.ID())
		if isForeign(process) && ob.setup.AcceptsPrograms(l.Sighting.Key.Client.Service) {
			process.NotInImage = ""
		}
	} else if c.Client.Kind == identity.Node && c.Server.Workload != nil && alerts {
		process = ob.processes.OnNode(dialled(c.view, r), publishedAs(c.Server.Workload, r), c.view.NodeAddrs)
	}
	if process != nil {
		ob.openedBy(l.Sighting, process)
	}
	return process
}

// openedBy adds a process to the edges of a call. Review holds them if its program was not in the image, so such a
// program does not replace the image's own, which needs the call.
func (ob *Observer) openedBy(s flow.Sighting, p *flow.Process) {
	for _, k := range append([]flow.Key{s.Key}, s.More...) {
		if !isForeign(p) || !ob.isOwnCall(k, p) {
			ob.Graph.OpenedBy(k, *p)
		}
	}
	ob.markDirty()
}

// isOwnCall reports whether another process has made a call before p. That of an adopted connection is not looked up.
func (ob *Observer) isOwnCall(k flow.Key, p *flow.Process) bool {
	e, _ := ob.Graph.Edge(k)                                                           // an unknown one has no process
	openBefore := e.Adopted && procinfo.Started(p.PID).After(e.First.Add(time.Second)) // the times of processes are coarse
	return e.Process.Command != "" || openBefore
}

// findForeignCaller returns the process of a known and allowed call, if its program was not in the image. After learning, the
// edge stays as it is, because the service needs its rule.
func (ob *Observer) findForeignCaller(c *Call, l *Lesson) *flow.Process {
	service := l.Sighting.Key.Client.Service
	atClient := c.Record.Direction == policy.Egress && c.reporter != nil
	if !atClient || c.Record.ClientPort == 0 || ob.setup.AcceptsPrograms(service) {
		return nil
	}
	process := procinfo.NameSidecar(ob.foreign.Caller(c.reporter.Record().NetNS, &c.Record), c.reporter.ID())
	if process != nil && ob.learns(service) {
		ob.openedBy(l.Sighting, process)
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
	return procinfo.NameSidecar(ob.repeaters.NotInImage(w.Record().NetNS, dialled(c.view, &c.Record)), w.ID())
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
