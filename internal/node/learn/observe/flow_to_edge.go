package observe

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// HandleRecord processes a flow record of a workload. It identifies both ends as of the time of the packet, adds the
// record to the graph, evaluates policy, updates the baseline and passes the case on for alerting. The reporting end
// is always this workload, whatever address the packet has.
func (ob *Observer) HandleRecord(id string, r flow.Record) {
	view := ob.index.View()
	c := alert.Case{Record: r, Workload: view.Workload(id), Known: true}
	ends := ob.nameEnds(id, view, &c)
	if ends == reportedElsewhere {
		return
	}
	r = c.Record
	reply := ob.classifyReply(&r, c.Client, c.Server)
	counted := ob.observe(id, &c, ends == running && (reply == notReply || reply == possibleReply && r.Unanswered))
	c.Known = ends != deniedToEnded
	if r.Late && !counted {
		return // it was already reported
	}
	conn := policy.Connection{Client: c.Client, Server: c.Server, Protocol: r.Protocol, Port: r.Port, Names: c.Names}
	state := ob.desired.Snapshot().At(view)
	var decision policy.Decision
	if counted || r.Event != flow.Usage {
		decision = evaluate(state, &r, conn)
	}
	if counted {
		ob.markDirty()
		side := decision.Side(r.Direction)
		if state.SetOf(id) != state.Policies.Set { // rule counters and shadows are about policies
			side = evaluate(state.WithoutQuarantines(), &r, conn).Side(r.Direction)
		}
		ob.hooks.Counted(Observation{Policies: state.Policies, View: view, Workload: c.Workload, Record: r, Connection: conn,
			Edge: c.Sighting.Key, Decision: side})
	}
	switch {
	case r.Event != flow.Usage:
		ob.count(&r)
	case c.Sighting.New && c.Sighting.Key.Server.Name != "": // the first call by a further name of a known host
		r.Event, c.Record.Event, decision = flow.NewConnection, flow.NewConnection, state.Decide(conn)
	default:
		if c.Sighting.New { // the port was opened since
			ob.Learn(c.Sighting, r.Time)
		}
		ob.timeCall(id, &c, conn)
		return
	}
	if r.Event == flow.NewConnection || r.Event == flow.Denied {
		c.Decision = decision
		ob.updateBaselines(state, &c, counted)
	}
	ob.completeCase(id, &c, conn)
	if r.Stopped() || !c.Known {
		c.Worked, c.Answered = ob.worked(&c), ob.answered(id, &c)
	}
	ob.timeCall(id, &c, conn)
	c.Answer, c.Elsewhere = c.Answer || reply == lateReply || reply == strayReply, reply == strayReply
	ob.findProcess(&c)
	if !ob.openMissed(&c) && ends != retryToEnded && !refusedByProxy(view, &c) {
		ob.report(&c, conn)
	}
	row := flowRow(&c)
	if ends == running {
		ob.detectProtocol(&c)
	} else {
		row.Rule = endedNote
		ob.noteRetry(id, &r)
	}
	if r.Event == flow.Denied { // by the end that reports it
		row.OnDeny = desired.DenyAction(ob.cfg.OnDeny, c.Decision.Side(r.Direction), r.Direction, policy.Enforce)
	}
	ob.flows.Add(row)
}

// observe sets the edge of a case. If record is set it adds the record to the graph, and reports whether it counts there.
func (ob *Observer) observe(id string, c *alert.Case, record bool) (counted bool) {
	if !record {
		c.Sighting.Key = flow.Key{Client: flow.EndOf(c.Client), Server: flow.EndOf(c.Server), Protocol: c.Record.Protocol, Port: c.Record.Port}
		return false
	}
	var lookups, denied [][]string
	if len(c.Names) > 0 {
		lookups, denied = ob.splitLookups(c, ob.lookups(id, c.Record.Server))
	}
	c.Sighting, counted = ob.Graph.ObserveLookups(c.Record, c.Client, c.Server, c.Backends, lookups, denied)
	if i := slices.Index(c.Names, c.Sighting.Key.Server.Name); i > 0 { // an alert shows the first name
		c.Names = slices.Concat(c.Names[i:i+1], c.Names[:i], c.Names[i+1:])
	}
	return counted
}

// splitLookups separates the lookups that policy denies from those of the same address that it allows. Anybody can
// point a name at an allowed address, so a connection that passed is no evidence for such a name.
func (ob *Observer) splitLookups(c *alert.Case, lookups [][]string) (allowed, denied [][]string) {
	if len(lookups) < 2 || c.Server.Kind != identity.World || c.Record.Verdict != policy.Allow {
		return lookups, nil
	}
	state := ob.desired.Snapshot()
	for _, names := range lookups {
		conn := policy.Connection{Client: c.Client, Server: c.Server, Protocol: c.Record.Protocol, Port: c.Record.Port, Names: names}
		if state.DecideSide(conn, policy.Egress).Under(state.ModeOf(c.Client)) == policy.Allow {
			allowed = append(allowed, names)
		} else {
			denied = append(denied, names)
		}
	}
	if len(allowed) == 0 {
		return lookups, nil
	}
	return allowed, denied
}

// lookups returns the names and aliases under which a local workload knows an address.
func (ob *Observer) lookups(id string, a netip.Addr) [][]string {
	if w := ob.dataplane.Lookup(id); w != nil {
		return w.DNSNames().Lookups(a)
	}
	return nil
}

// updateBaselines adds an allowed connection to the baselines of both ends and records whether they knew it. It uses the modes
// of the edge, because a Service address has none.
func (ob *Observer) updateBaselines(state *desired.Snapshot, c *alert.Case, counted bool) {
	m := state.Modes
	c.ClientMode, c.ServerMode = m.ModeOfEnd(c.Sighting.Key.Client), m.ModeOfEnd(c.Sighting.Key.Server)
	if state.QuarantinedPeer(c.Client) != nil {
		c.ClientMode = policy.Enforce
	}
	if state.QuarantinedPeer(c.Server) != nil {
		c.ServerMode = policy.Enforce
	}
	if !counted {
		return
	}
	r := &c.Record
	if r.Event == flow.NewConnection && !c.Sighting.Refused && !r.Unanswered && c.Outcome() == policy.Allow {
		ob.Learn(c.Sighting, r.Time)
	}
	c.Baseline, c.Known = ob.Baseline.Knows(c.Sighting)
	if k := c.Sighting.Key; !c.Known { // earlier versions learned other nodes and the API server by address
		k.Client, k.Server = byAddress(k.Client, r.Client), byAddress(k.Server, r.Server)
		if _, known := ob.Baseline.Knows(flow.Sighting{Key: k, More: c.Sighting.More}); known {
			c.Baseline, c.Known = identity.Service{}, true
		}
	}
}

func byAddress(end flow.End, a netip.Addr) flow.End {
	if _, isNode := end.NodeName(); isNode || end.Kind == identity.Network && end.Name == identity.APIServerName {
		return flow.End{Addr: a}
	}
	return end
}

// evaluate evaluates policy once for all consumers: at both ends for a new or denied connection, otherwise at the
// reporting end.
func evaluate(state *desired.Snapshot, r *flow.Record, c policy.Connection) (out policy.Decision) {
	switch {
	case r.Event == flow.NewConnection || r.Event == flow.Denied:
		return state.Decide(c)
	case r.Direction == policy.Egress:
		out.Egress = state.DecideSide(c, r.Direction)
	case r.Direction == policy.Ingress:
		out.Ingress = state.DecideSide(c, r.Direction)
	}
	return out
}

// unanswered reports whether an incoming connection found no listener, unless its edge was answered before.
func (ob *Observer) unanswered(id string, r *flow.Record, client, server identity.Peer) bool {
	if r.Direction != policy.Ingress || ob.Graph.Answered(flow.Key{Client: flow.EndOf(client), Server: flow.EndOf(server), Protocol: r.Protocol, Port: r.Port}) {
		return false
	}
	w := ob.dataplane.Lookup(id)
	return w != nil && w.Unanswered(r)
}
