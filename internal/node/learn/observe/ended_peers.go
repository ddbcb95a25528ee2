package observe

import (
	"net/netip"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// lingering is how long a pod may keep sending and answering after it was reported as ended.
const lingering = 30 * time.Second

// endedEnds recognizes a connection with the address of a pod that has ended. Clients keep calling such addresses for a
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
	switch { // a case that does not return has found a retry
	case r.Stopped():
		conn := policy.Connection{Client: formerClient, Server: formerServer, Protocol: r.Protocol, Port: r.Port}
		if ob.desired.Snapshot().At(view).Decide(conn).Verdict == policy.Allow {
			break
		}
		if clientReplaced || serverReplaced {
			return deniedToEnded
		}
		// Repeats are counted over an interval, in which the pod ended. They belong to it only if the first packet did.
		e, _ := ob.Graph.Edge(key)
		deniedBefore := e.Denied()+e.WouldDeny() > 0
		if !r.Repeat || deniedBefore {
			return running
		}
	case serverReplaced: // always a retry
	case clientReplaced: // a packet came from there, so it may have a new owner that is not known yet
		if _, known := ob.Graph.Edge(key); !known {
			return running
		}
	default: // it passed while both pods ran
		return running
	}
	*client = formerClient
	*server = formerServer
	return retryToEnded
}

// formerOwner returns the last owner of a peer's address if it had none at the time of a record, and otherwise the peer.
func (ob *Observer) formerOwner(p identity.Peer, r *flow.Record) (owner identity.Peer, ended bool) {
	if p.Kind != identity.World && p.Kind != identity.Pod {
		return p, false
	}
	w := ob.index.LastOwner(p.Addr, r.Time)
	switch {
	case w == nil:
		return p, false
	case p.Kind == identity.Pod:
		return p, true
	case !r.Stopped() && ob.index.NameWithin(p.Addr, r.Time.Add(-store.FormerKept), r.Time).Kind != identity.Pod:
		return p, false // by now it may belong to a host that is no workload
	}
	return identity.Peer{Kind: identity.Pod, Addr: p.Addr, Workload: w}, true
}

// isSilent reports whether the last pod with an address can no longer have used it at a time.
func (ob *Observer) isSilent(a netip.Addr, at time.Time) bool {
	w := ob.index.LastOwner(a, at)
	return w != nil && ob.index.LastOwner(a, at.Add(-lingering)) == w
}
