package dataplane

import (
	"cmp"
	"maps"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
	"github.com/bulkhead-firewall/bulkhead/internal/node/procinfo"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// UDPReplyWindow is how long the rules accept a reply to a UDP request.
const UDPReplyWindow = 3 * time.Minute

// Socket listings are rate-limited, which limits the cost of a port scan. The burst lets a server that has just opened
// a port be listed again after a few refused connections.
const (
	listingInterval = 50 * time.Millisecond
	listingBurst    = 10
)

// sockets caches the open ports of a workload.
type sockets struct {
	refusals procinfo.Refusals
	listings *rate.Limiter

	mu    sync.Mutex
	taken time.Time
	ports map[procinfo.Port]bool // in use; true: by a program that waits for clients
	err   error
}

// Unanswered reports whether a new connection arrived at a port without a listener. It returns false if that is
// unknown, for example behind a sidecar redirect.
func (w *workload) Unanswered(r *flow.Record) bool {
	p := procinfo.Port{Protocol: r.Protocol, Number: r.Port}
	if r.Direction != policy.Ingress || r.Sensor != flow.InNamespace || r.Event == flow.Denied || r.Protocol != identity.TCP && r.Protocol != identity.UDP ||
		w.servesElsewhere() {
		return false
	}
	s := &w.sockets
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, used := s.ports[p]; !used && s.taken.Before(r.Time) && s.listings.Allow() {
		s.ports, s.err = procinfo.OpenPorts(w.Record().NetNS)
		s.taken = time.Now()
	}
	_, used := s.ports[p]
	return s.err == nil && !used && !w.Accepted(r)
}

// Accepted reports whether a connection that passed the rules was certainly not refused. Unlike a list of sockets, this
// also covers a listener that has closed since.
func (w *workload) Accepted(r *flow.Record) bool {
	var kind procinfo.Refusal
	switch {
	case r.Sensor != flow.InNamespace, w.Active().Spec.Redirected:
		return false
	case r.Protocol == identity.TCP && r.Direction == policy.Ingress:
		kind = procinfo.SentReset
	case r.Protocol == identity.TCP && r.Direction == policy.Egress:
		kind = procinfo.ConnectFailed
	case r.Protocol == identity.UDP && r.Direction == policy.Ingress:
		kind = procinfo.NoUDPPort
	default:
		return false
	}
	from := r.Time.Add(-time.Second) // the time of a record may be later than its packet
	if r.Late || r.Repeat || r.Event == flow.Usage {
		from = r.Time.Add(-2 * time.Minute)
	}
	return w.sockets.refusals.NoneSince(w.Record().NetNS, kind, from, r.Time)
}

// Listening returns the sorted ports on which the workload accepts external clients.
func (w *workload) Listening() ([]procinfo.Port, error) {
	path := w.Record().NetNS
	ns, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	conn, err := sockdiag.Open(ns, path)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	waits := map[procinfo.Port]bool{}
	err = conn.Waiting(func(protocol uint8, local netip.AddrPort) {
		p := procinfo.Port{Protocol: identity.Protocol(protocol), Number: local.Port()}
		if !local.Addr().IsLoopback() && !procinfo.ClientSocket(p) {
			waits[p] = true
		}
	})
	return slices.SortedFunc(maps.Keys(waits), func(a, b procinfo.Port) int {
		return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Number, b.Number))
	}), err
}

const (
	// askingShare limits the time spent reading source ports to one part in so many.
	askingShare = 10
	// askingBurst is how far ahead of its share it may be.
	askingBurst = 5 * time.Second
)

// asking caches the source ports of the UDP requests of a workload.
type asking struct {
	mu        sync.Mutex
	from      uint16 // see ClientPorts
	ports     map[uint16]bool
	taken     time.Time
	busyUntil time.Time // when what reading took so far is its share
}

// ClientPorts returns the first ephemeral port of a peer, or the Linux default if it is not a local workload.
func (dp *Manager) ClientPorts(p identity.Peer) uint16 {
	if w := dp.ofPeer(p); w != nil {
		return w.clientPorts()
	}
	return procinfo.ClientPorts
}

func (w *workload) clientPorts() uint16 {
	a := &w.asking
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.from == 0 {
		from, err := firewall.ClientPorts(w.Record().NetNS)
		if err != nil {
			return procinfo.ClientPorts // it is just ending
		}
		a.from = max(from, 1)
	}
	return a.from
}

// SentFromPort reports whether the workload sent a request from the destination port of a datagram, and whether that is
// known.
func (w *workload) SentFromPort(r *flow.Record) (sent, known bool) {
	w.mu.Lock()
	reader := w.reader
	w.mu.Unlock()
	a := &w.asking
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.taken.Before(r.Time) && (!a.ports[r.Port] || r.Time.Sub(a.taken) > UDPReplyWindow) {
		began := time.Now()
		if reader == nil || a.busyUntil.Sub(began) > askingBurst {
			return false, false
		}
		ports, err := reader.Asking()
		if a.busyUntil.Before(began) {
			a.busyUntil = began
		}
		a.busyUntil = a.busyUntil.Add(askingShare * time.Since(began))
		if err != nil {
			return false, false
		}
		a.ports, a.taken = ports, began
	}
	return a.ports[r.Port], true
}

// ForgetSockets invalidates the socket caches after the clock is set back.
func (dp *Manager) ForgetSockets() {
	for _, w := range dp.all() {
		w.forgetSockets()
	}
}

func (w *workload) forgetSockets() {
	w.sockets.mu.Lock()
	w.sockets.taken = time.Time{}
	w.sockets.mu.Unlock()
	w.asking.mu.Lock()
	w.asking.taken = time.Time{}
	w.asking.mu.Unlock()
}

// servesElsewhere reports whether connections may end at a proxy's port, in a nested namespace or in a guest.
func (w *workload) servesElsewhere() bool {
	spec := w.Active().Spec
	return spec.Redirected || len(spec.Boundary) > 0 || slices.ContainsFunc(spec.Interfaces, func(i firewall.Interface) bool { return i.Machine })
}
