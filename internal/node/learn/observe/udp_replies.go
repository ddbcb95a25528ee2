package observe

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
)

// maxUDPRequests limits the remembered requests.
const maxUDPRequests = 16_384

// udpRequests remembers recent UDP requests. Some protocols reply from another port (TFTP) or address (SSDP). Such
// a reply goes to an ephemeral port and is not an edge.
type udpRequests struct {
	mu   sync.Mutex
	last map[udpRequest]time.Time
}

// udpRequest is a key by which a reply is matched to a request. It has one of three forms: client and server; client
// and its source port; or client, anyHost and the destination port of a multicast or broadcast request.
type udpRequest struct {
	client, server netip.Addr
	port           uint16
}

// replyKind classifies a datagram to an ephemeral port.
type replyKind uint8

const (
	notReply      replyKind = iota
	lateReply               // from the address and port that the client queried, after the rules forgot the request
	strayReply              // from another address or port than the client queried
	possibleReply           // unknown, or known only on the server's node; nothing is learned from it here
)

// classifyReply classifies a datagram as a request or a reply. It remembers a request to a server port, to recognize its
// replies. Equal ports at both ends indicate peers, so such a datagram is no reply.
func (ob *Observer) classifyReply(r *flow.Record, client, server identity.Peer) replyKind {
	if r.Protocol != identity.UDP || r.Direction == 0 || isFrame(r) {
		return notReply
	}
	receiver := ob.dataplane.OfPeer(server)
	if r.Port < ob.dataplane.ClientPorts(server) { // not an ephemeral port
		ob.udpRequests.note(r)
		return notReply
	}
	switch {
	case r.Event == flow.Usage || r.Port == r.ClientPort || declares(server, r.Protocol, r.Port):
		return notReply
	case comesFromServer(ob.index.View(), r, server), ob.isReplyToKnownEdge(r, client, server):
		return lateReply
	case ob.udpRequests.answeredBy(r):
		return strayReply
	case receiver != nil:
		sent, known := receiver.SentFromPort(r)
		if !known {
			return possibleReply
		}
		if sent {
			return strayReply
		}
	case server.Workload != nil && ob.hooks.Cluster.Observers()[server.Workload.Node]: // the server's node can classify the datagram
		return possibleReply
	}
	fromServer := r.ClientPort != 0 && r.ClientPort < ob.dataplane.ClientPorts(client)
	if fromServer && (justAttached(receiver, r) || justAttached(ob.dataplane.OfPeer(client), r)) {
		return possibleReply // the request may have passed before there were rules
	}
	return notReply
}

// comesFromServer reports whether the source of a datagram only ever answers: a port of a Service, or a resolver of its
// receiver. The request may be unknown, and its socket closed, if it passed before there were rules.
func comesFromServer(view *identity.View, r *flow.Record, receiver identity.Peer) bool {
	source := identity.VIPKey{Addr: r.Client, Protocol: r.Protocol, Port: r.ClientPort}
	isResolver := r.ClientPort == identity.DNSPort && receiver.Workload != nil && view.IsResolverOf(receiver.Workload, r.Client)
	return isResolver || slices.Contains(view.PortsOf(r.Client), source)
}

// inFlight is how long after a workload got its rules a reply to an earlier request may arrive.
const inFlight = 30 * time.Second

func justAttached(w dataplane.Workload, r *flow.Record) bool {
	return w != nil && r.Time.Sub(w.Record().Since) < inFlight
}

// answeredBy reports whether a datagram may be the reply to a recent request of its receiver.
func (q *udpRequests) answeredBy(r *flow.Record) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	// The receiver of a reply was the client of the request.
	requests := []udpRequest{
		{client: r.Server, server: r.Client},
		{client: r.Server, port: r.Port},
		{client: r.Server, server: anyHost, port: r.ClientPort},
	}
	for _, k := range requests {
		if at, sent := q.last[k]; sent && r.Time.Sub(at) < dataplane.UDPReplyWindow {
			return true
		}
	}
	return false
}

// anyHost stands for a multicast or broadcast destination.
var anyHost = netip.IPv4Unspecified()

// note records a request.
func (q *udpRequests) note(r *flow.Record) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.last == nil || len(q.last) >= maxUDPRequests {
		q.last = map[udpRequest]time.Time{} // a scan fills the map, and replies arrive within moments anyway
	}
	q.last[udpRequest{client: r.Client, server: r.Server}] = r.Time
	if r.ClientPort != 0 {
		q.last[udpRequest{client: r.Client, port: r.ClientPort}] = r.Time
	}
	if r.Server.IsMulticast() || r.Server == netip.AddrFrom4([4]byte{255, 255, 255, 255}) {
		q.last[udpRequest{client: r.Client, server: anyHost, port: r.Port}] = r.Time
	}
}

// forget discards all requests, whose timestamps are in the future after the clock is set back.
func (q *udpRequests) forget() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.last = nil
}

// declares reports whether a peer is a workload with that port among its own.
func declares(p identity.Peer, protocol identity.Protocol, port uint16) bool {
	return p.Workload != nil && slices.ContainsFunc(p.Workload.Ports, func(x identity.ContainerPort) bool {
		return x.Protocol == protocol && x.Port == port
	})
}
