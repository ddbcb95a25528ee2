package observe

import (
	"net/netip"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// endedEnds recognizes a connection from or to the address of a pod that has ended. Clients keep calling such addresses for a
// while, because they cache the members of a headless Service or scrape them. These calls reach no workload, so they
// are no evidence of any edge.
//
// If it returns retryToEnded, it has replaced *client and *server by the former owners.
func (ob *Observer) endedEnds(view *identity.View, r *flow.Record, client, server *identity.Peer) endsState {
	formerClient, clientEnded := ob.formerOwner(*client, r)
	formerServer, serverEnded := ob.formerOwner(*server, r)
	newPacket := r.Event != flow.Usage && !r.Repeat && !r.Late
	if clientEnded && newPacket && ob.isSilent(r.Client, r.Time) {
		// A new packet came from there, so the address has another owner.
		formerClient = *client
		clientEnded = false
	}
	if !clientEnded && !serverEnded {
		return running
	}
	if r.Activity > 0 || isFrame(r) {
		return running
	}
	clientReplaced := formerClient != *client
	serverReplaced := formerServer != *server
	key := flow.Key{Client: flow.EndOf(formerClient), Server: flow.EndOf(formerServer), Protocol: r.Protocol, Port: r.Port}
	var state endsState
	if r.Stopped() {
		conn := policy.Connection{Client: formerClient, Server: formerServer, Protocol: r.Protocol, Port: r.Port}
		state = ob.classifyStopped(view, r, conn, key, clientReplaced || serverReplaced)
	} else {
		state = ob.classifyPassed(key, clientReplaced, serverReplaced)
	}
	if state == retryToEnded {
		*client = formerClient
		*server = formerServer
	}
	return state
}

// classifyStopped classifies a stopped connection that involves an ended pod. conn and key describe it with the former
// owners of its addresses. replaced is set if a former owner differs from the peer that the record was attributed to.
func (ob *Observer) classifyStopped(view *identity.View, r *flow.Record, conn policy.Connection, key flow.Key, replaced bool) endsState {
	if ob.desired.Snapshot().At(view).Decide(conn).Verdict == policy.Allow {
		return retryToEnded
	}
	if replaced {
		return deniedToEnded
	}
	// Repeats are counted over an interval during which the pod ended. They are attributed to the running pod only if
	// its edge already has the denial of the first packet.
	e, _ := ob.Graph.Edge(key)
	deniedBefore := e.Denied()+e.WouldDeny() > 0
	if !r.Repeat || deniedBefore {
		return running
	}
	return retryToEnded
}

// classifyPassed classifies a connection that was not stopped and involves an ended pod. key is the edge between the
// former owners of its addresses.
func (ob *Observer) classifyPassed(key flow.Key, clientReplaced, serverReplaced bool) endsState {
	switch {
	case serverReplaced:
		return retryToEnded
	case clientReplaced:
		// A packet came from the client's address, which may have a new owner that is not known yet. The packet is
		// attributed to the ended pod only if that pod had this edge.
		if _, known := ob.Graph.Edge(key); known {
			return retryToEnded
		}
	}
	return running
}

// formerOwner returns the pod that last had a peer's address, if that pod had ended by the time of a record. Otherwise
// it returns the peer unchanged.
func (ob *Observer) formerOwner(p identity.Peer, r *flow.Record) (owner identity.Peer, ended bool) {
	if p.Kind != identity.World && p.Kind != identity.Pod {
		return p, false
	}
	w := ob.index.LastOwner(p.Addr, r.Time)
	switch {
	case w == nil:
		return p, r.Stopped() && ob.wasReplaced(p, r)
	case p.Kind == identity.Pod:
		return p, true
	case !r.Stopped() && ob.index.NameWithin(p.Addr, r.Time.Add(-store.FormerKept), r.Time).Kind != identity.Pod:
		return p, false // by now it may belong to a host that is no workload
	}
	return identity.Peer{Kind: identity.Pod, Addr: p.Addr, Workload: w}, true
}

// ownerOfClosed is formerOwner for a connection that Bulkhead has closed. A successor may have the address by then. If
// policy allows the successor, the connection was closed by the rules from between the two.
func (ob *Observer) ownerOfClosed(p identity.Peer, r *flow.Record, isAllowed bool) (owner identity.Peer, ended bool) {
	if isAllowed && p.Workload != nil {
		earlier := ob.index.NameWithin(p.Addr, r.Time.Add(-resolve.Lingering), r.Time)
		if earlier.Workload != nil && earlier.Workload.ID != p.Workload.ID {
			return earlier, true
		}
	}
	return ob.formerOwner(p, r)
}

// wasReplaced reports whether another workload took a peer's address in the interval that a record covers.
func (ob *Observer) wasReplaced(p identity.Peer, r *flow.Record) bool {
	is := func(o identity.Peer) bool { return o.Workload != nil && o.Workload.ID == p.Workload.ID }
	return p.Workload != nil && !is(ob.index.Name(p.Addr, r.Time)) && is(ob.nameAt(p.Addr, r))
}

// isSilent reports whether the last pod with an address ended so long before the given time that it cannot have sent or
// answered a packet then.
func (ob *Observer) isSilent(a netip.Addr, at time.Time) bool {
	w := ob.index.LastOwner(a, at)
	return w != nil && ob.index.LastOwner(a, at.Add(-resolve.Lingering)) == w
}
