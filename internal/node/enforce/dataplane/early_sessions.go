package dataplane

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The rules take the first datagram that they see for a request. In a UDP session that is older than they are, it may be
// a response, and the real requests would then never be logged. The sockets that a running workload had before its
// first rules correct that.

// maxEarlySessions limits the connected sockets that are remembered, and the sessions that are reversed.
const maxEarlySessions = 4096

// earlySessions has those sockets for as long as the rules would accept a response. The zero value has none.
type earlySessions struct {
	mu          sync.Mutex
	until       time.Time
	unconnected map[uint16]bool
	connected   map[udpSession]bool
	reversed    int
}

type udpSession struct {
	localPort uint16
	peer      netip.AddrPort
}

// findEarlySessions reads the UDP sockets of a workload that has been running without rules.
func (w *workload) findEarlySessions() {
	if !w.wasRunning() || (tamperOwner{w}).InheritsRules() {
		return
	}
	e := &w.sessions
	e.mu.Lock()
	defer e.mu.Unlock()
	e.until = time.Now().Add(UDPReplyWindow)
	e.unconnected, e.connected = map[uint16]bool{}, map[udpSession]bool{}

	d, err := sockdiag.OpenPath(w.Record().NetNS)
	if err == nil {
		defer d.Close()
		err = d.UDP(func(s sockdiag.Socket) {
			if s.Remote.Port() == 0 {
				e.unconnected[s.Local.Port()] = true
			} else if len(e.connected) < maxEarlySessions {
				e.connected[udpSession{s.Local.Port(), s.Remote}] = true
			}
		})
	}
	if err != nil {
		w.log.Warn("open UDP sessions not read", "err", err)
	}
}

func (e *earlySessions) expire() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if time.Now().After(e.until) {
		e.unconnected, e.connected = nil, nil
	}
}

// isResponse reports whether a datagram that was logged as a request belongs to an early socket, and comes from the
// server. isClientPort classifies the ports of both ends.
func (e *earlySessions) isResponse(r *flow.Record, isClientPort func(netip.AddrPort) bool) bool {
	from, to := netip.AddrPortFrom(r.Client, r.ClientPort), netip.AddrPortFrom(r.Server, r.Port)
	s := udpSession{from.Port(), to}
	if r.Direction == policy.Ingress {
		s = udpSession{to.Port(), from}
	}

	e.mu.Lock()
	defer e.mu.Unlock()
	connected, waits := e.connected[s], e.unconnected[s.localPort]
	if !connected && !waits || e.reversed == maxEarlySessions || !isClientPort(to) {
		return false
	}
	// A socket that is connected, and shares its port with none that waits for other peers, has chosen its server.
	dialed := r.Direction == policy.Ingress && !waits && from.Port() != to.Port()
	if !dialed && isClientPort(from) {
		return false
	}
	e.reversed++
	return true
}

// reverseEarlySession reports whether a record is a response in an early session. If so, it corrects the kernel's records
// in the background, and reports the request instead.
func (w *workload) reverseEarlySession(r flow.Record) bool {
	isDatagram := r.Protocol == identity.UDP && r.ClientPort != 0 && r.Server.IsGlobalUnicast()
	if !isDatagram || !w.sessions.isResponse(&r, w.dp.isClientPort) {
		return false
	}
	w.dp.Go(func() {
		err := w.withNamespace(w.ctx, func(ns *firewall.Namespace) error {
			request, err := ns.ReverseUDP(r)
			w.dp.Report(w.id, request)
			return err
		})
		if err != nil && w.ctx.Err() == nil {
			w.log.Warn("direction of an open UDP session not corrected", "err", err)
		}
	})
	return true
}

// isClientPort reports whether a UDP port is ephemeral, and its owner has neither declared nor published it.
func (dp *Manager) isClientPort(end netip.AddrPort) bool {
	peer := dp.index.View().Peer(end.Addr())
	if owner := peer.Workload; owner != nil {
		declares := func(p identity.ContainerPort) bool { return p.Protocol == identity.UDP && p.Port == end.Port() }
		publishes := func(p identity.HostPort) bool { return p.Protocol == identity.UDP && p.Target == end.Port() }
		if slices.ContainsFunc(owner.Ports, declares) || slices.ContainsFunc(owner.HostPorts, publishes) {
			return false
		}
	}
	return peer.Kind != identity.VIP && end.Port() >= dp.ClientPorts(peer)
}
