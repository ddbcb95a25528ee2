package observe

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// learn adds a call to the graph and, if it is allowed, to the baselines of the services that are learning.
func (ob *Observer) learn(c *Call, r *Evaluation) Lesson {
	l := Lesson{Kind: c.Record.Event, Sighting: flow.Sighting{Key: c.key()}}
	if c.isEvidence() {
		l.Sighting, l.counted = ob.addToGraph(c, r)
	}
	if l.Kind == flow.Usage && l.Sighting.New && l.Sighting.Key.Server.Name != "" {
		l.Kind = flow.NewConnection // a known host was reached under another name, which is a new edge
	}
	switch {
	case l.Kind == flow.Usage && l.Sighting.New: // the server has begun to listen since the first attempt
		ob.Learn(l.Sighting, c.Record.Time)
	case opens(l.Kind) && (l.counted || !c.Record.Late):
		l.ClientMode = modeOfEnd(r.State, l.Sighting.Key.Client, c.Client)
		l.ServerMode = modeOfEnd(r.State, l.Sighting.Key.Server, c.Server)
		if l.counted {
			l.LackedBy, l.Unfamiliar = ob.updateBaselines(c, l, outcome(c, r, &l))
		}
		l.Process = ob.findProcess(c, &l)
	}
	return l
}

// isEvidence reports whether a call belongs in the graph. Calls with ended pods and replies do not.
func (c *Call) isEvidence() bool {
	if c.ends != running {
		return false
	}
	if c.reply == possibleReply {
		return c.Record.Unanswered // no socket waited for it
	}
	return c.reply == notReply
}

// addToGraph adds a call to its edges, and reports whether it counts there.
func (ob *Observer) addToGraph(c *Call, r *Evaluation) (flow.Sighting, bool) {
	allowed, denied := splitLookups(c, r.State)
	record := c.Record
	record.Waiver = r.Waiver
	record.OthersLackName = len(allowed) > 0 && ob.othersLackName(c)
	record.Unanswered = record.Unanswered || ob.serverDrops(c, r)
	seen, counted := ob.Graph.ObserveLookups(record, c.Client, c.Server, c.Backends, allowed, denied)
	if counted {
		ob.markDirty()
	}
	return seen, counted
}

// splitLookups separates the lookups that policy denies from those of the same address that it allows. Anybody can
// point a name at an allowed address, so a connection that passed is no evidence for such a name.
func splitLookups(c *Call, state *desired.Snapshot) (allowed, denied [][]string) {
	if len(c.names) == 0 {
		return nil, nil
	}
	all := lookups(c.reporter, c.Record.Server)
	if len(all) < 2 || c.Server.Kind != identity.World || c.Record.Verdict != policy.Allow {
		return all, nil
	}
	conn := c.Connection()
	for _, names := range all {
		conn.Names = names
		if state.Permanent().DecideSide(conn, policy.Egress).Verdict == policy.Allow {
			allowed = append(allowed, names)
		} else {
			denied = append(denied, names)
		}
	}
	if len(allowed) == 0 {
		return all, nil
	}

	// A resolver library may ask for the target of an alias itself, which is a part of the allowed lookup.
	isTarget := func(names []string) bool {
		return slices.ContainsFunc(allowed, func(chain []string) bool { return slices.Contains(chain, names[0]) })
	}
	return allowed, slices.DeleteFunc(denied, isTarget)
}

// modeOfEnd returns the mode at one end of an edge. It uses the edge, because a Service address has no mode.
func modeOfEnd(state *desired.Snapshot, end flow.End, p identity.Peer) policy.Mode {
	if state.QuarantinedPeer(p) != nil {
		return policy.Enforce
	}
	return state.Modes.ModeOfEnd(end)
}

// updateBaselines adds an allowed connection to the baselines of both ends. It returns a service whose locked baseline
// lacks the edge, if that makes the connection unusual.
func (ob *Observer) updateBaselines(c *Call, l Lesson, outcome policy.Verdict) (lackedBy identity.Service, unfamiliar bool) {
	r := &c.Record
	worked := l.Kind == flow.NewConnection && !r.Unanswered && outcome == policy.Allow
	if worked && !l.Sighting.Refused {
		ob.Learn(l.Sighting, r.Time)
	}
	lackedBy, known := ob.Baseline.Knows(l.Sighting)
	if known || ob.knownByAddress(r, l.Sighting) {
		return identity.Service{}, false
	}
	usual := r.Verdict == policy.Allow && ob.isUsual(c, l.Sighting.Key, lackedBy)
	return lackedBy, !usual
}

// knownByAddress reports whether the baselines have an edge as earlier versions learned it, with the addresses of other
// nodes and of the API server.
func (ob *Observer) knownByAddress(r *flow.Record, seen flow.Sighting) bool {
	seen.Key.Client = byAddress(seen.Key.Client, r.Client)
	seen.Key.Server = byAddress(seen.Key.Server, r.Server)
	_, known := ob.Baseline.Knows(seen)
	return known
}

func byAddress(end flow.End, a netip.Addr) flow.End {
	_, isNode := end.NodeName()
	isAPIServer := end.Kind == identity.Network && end.Name == identity.APIServerName
	if isNode || isAPIServer {
		return flow.End{Addr: a}
	}
	return end
}
