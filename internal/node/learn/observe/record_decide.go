package observe

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const dnsPort = 53

// decide evaluates policy once for all later stages.
func (ob *Observer) decide(c *Call) Evaluation {
	state := ob.desired.Snapshot().At(c.view)
	decision := evaluate(state, c)
	return Evaluation{State: state, Decision: decision, Waiver: ob.waiver(state, c, decision)}
}

// passedReporter reports whether a record is about connections that the reporting end has let pass.
func (c *Call) passedReporter() bool {
	return c.Record.Event == flow.Usage || (c.Record.Event == flow.NewConnection && c.Record.Verdict != policy.Deny)
}

// waiver returns why a connection passed the reporting end although no permanent rule allows it.
func (ob *Observer) waiver(state *desired.Snapshot, c *Call, d policy.Decision) flow.Waiver {
	if !c.passedReporter() {
		return ""
	}
	switch {
	case d.Egress.Verdict != policy.Allow && ob.egressIsCertain(state, c):
		return waiverOfMode(state, state.ModeOf(c.Client))
	case d.Ingress.Verdict != policy.Allow:
		return waiverOfMode(state, serverMode(state, c))
	}
	permanent := state.Permanent()
	if permanent != state && d.Verdict == policy.Allow && permanent.Decide(c.Connection()).Verdict != policy.Allow {
		return flow.ByTemporaryRule
	}
	isolated := d.Egress.Isolated || d.Ingress.Isolated
	if !isolated && c.Record.Port != dnsPort && ob.isOneOff(c.Client.Workload) {
		return flow.ByOneOff
	}
	return ""
}

// isOneOff reports whether a workload, which may be nil, was started by hand. That is assumed if:
//   - "kubectl run" started it and it declares no port,
//   - it is a container without a name,
//   - it has no owner, but has the labels of a service that has one, or
//   - "docker compose run" started it beside the ordinary containers of its service.
func (ob *Observer) isOneOff(w *identity.Workload) bool {
	if w == nil || w.Ownership == identity.ByOwner {
		return false
	}
	kubectlRun := w.Labels["run"] == w.Name && len(w.Ports) == 0
	unnamed := w.Labels[identity.UnnamedLabel] != ""
	if kubectlRun || unnamed || ob.index.IsStray(w) {
		return true
	}
	return directory.IsComposeRun(w.Labels) && hasOrdinaryContainer(ob.index.View(), w.Service)
}

// hasOrdinaryContainer reports whether a service has a container that "docker compose run" did not start. A service
// without one is a job, for which that command is the normal way to run.
func hasOrdinaryContainer(view *identity.View, service identity.Service) bool {
	return slices.ContainsFunc(view.In(service.Namespace), func(w *identity.Workload) bool {
		return w.Service == service && !directory.IsComposeRun(w.Labels)
	})
}

// egressIsCertain reports whether the reporting end can tell that the client's policy denies a call. The server's end
// does not know the client's resolvers, and a packet that has left enforced rules was allowed by them.
func (ob *Observer) egressIsCertain(state *desired.Snapshot, c *Call) bool {
	if c.Record.Direction == policy.Egress {
		return true
	}
	return c.Record.Port != dnsPort && (state.ModeOf(c.Client) != policy.Enforce || !ob.hasRules(c.Client))
}

// hasRules reports whether a peer is a workload of this node or of another that runs a daemon.
func (ob *Observer) hasRules(p identity.Peer) bool {
	return p.Workload != nil && (ob.dataplane.OfPeer(p) != nil || ob.hooks.Cluster.Observers()[p.Workload.Node])
}

// serverDrops reports whether a call has left its client for a server whose rules deny it. It may not even arrive there.
func (ob *Observer) serverDrops(c *Call, r *Evaluation) bool {
	server := c.Server
	if len(c.Backends) > 0 {
		server = identity.Peer{Kind: identity.Pod, Workload: c.Backends[0].Workload}
	}
	hasLeft := c.Record.Direction == policy.Egress && c.passedReporter()
	return hasLeft && r.Decision.Ingress.Verdict != policy.Allow && serverMode(r.State, c) == policy.Enforce && ob.hasRules(server)
}

func serverMode(state *desired.Snapshot, c *Call) policy.Mode {
	if len(c.Backends) > 0 {
		return state.ModeOf(identity.Peer{Kind: identity.Pod, Workload: c.Backends[0].Workload})
	}
	return state.ModeOf(c.Server)
}

// waiverOfMode returns what lets a connection pass at an end whose policy denies it. In mode enforce that end normally
// drops the connection and reports so, and then the edge has not passed at all.
func waiverOfMode(state *desired.Snapshot, mode policy.Mode) flow.Waiver {
	switch {
	case mode == policy.Enforce:
		return flow.ByMissingRules
	case mode == policy.AlertMode:
		return flow.ByAlertMode
	case state.Emergency():
		return flow.BySwitch
	}
	return flow.ByLearnMode
}

// evaluate decides a connection at both ends, and a frame that the guard dropped only at the reporting end.
func evaluate(state *desired.Snapshot, c *Call) (out policy.Decision) {
	switch r := &c.Record; {
	case !isFrame(r):
		return state.Decide(c.Connection())
	case r.Direction == policy.Egress:
		out.Egress = state.DecideSide(c.Connection(), r.Direction)
	case r.Direction == policy.Ingress:
		out.Ingress = state.DecideSide(c.Connection(), r.Direction)
	}
	return out
}
