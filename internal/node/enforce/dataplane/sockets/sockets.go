// Package sockets answers queries about the sockets of a workload, from caches that limit the cost of a scan.
package sockets

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/monitor"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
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

// Inspector reads the sockets of one workload. It is safe for concurrent use.
type Inspector struct {
	workload     monitor.Workload
	reader       func() *firewall.Reader
	open         openPorts
	requestPorts requestPorts
}

// New returns the Inspector of a workload. reader returns its flow log, or nil.
func New(w monitor.Workload, reader func() *firewall.Reader) *Inspector {
	listings := rate.NewLimiter(rate.Every(listingInterval), listingBurst)
	return &Inspector{workload: w, reader: reader, open: openPorts{listings: listings}}
}

// openPorts caches the open ports of a workload.
type openPorts struct {
	refusals procinfo.Refusals
	listings *rate.Limiter

	mu     sync.Mutex
	readAt time.Time
	ports  map[procinfo.Port]bool // the ports in use; true if a server listens there
	err    error
}

// Unanswered reports whether a new connection arrived at a port without a listener. It returns false if that is
// unknown, for example behind a sidecar redirect.
func (in *Inspector) Unanswered(r *flow.Record) bool {
	p := procinfo.Port{Protocol: r.Protocol, Number: r.Port}
	arrived := r.Direction == policy.Ingress && r.Sensor == flow.InNamespace && r.Event != flow.Denied
	tcpOrUDP := r.Protocol == identity.TCP || r.Protocol == identity.UDP
	if !arrived || !tcpOrUDP || in.servesElsewhere() {
		return false
	}
	cache := &in.open
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if _, used := cache.ports[p]; !used && cache.readAt.Before(r.Time) && cache.listings.Allow() {
		cache.ports, cache.err = procinfo.OpenPorts(in.workload.Record().NetNS)
		cache.readAt = time.Now()
	}
	_, used := cache.ports[p]
	return cache.err == nil && !used && !in.Accepted(r)
}

// Accepted reports whether a connection that passed the rules was certainly not refused. Unlike a list of sockets, this
// also covers a listener that has closed since.
func (in *Inspector) Accepted(r *flow.Record) bool {
	var kind procinfo.Refusal
	switch {
	case r.Sensor != flow.InNamespace, in.workload.Spec().Redirected:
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
		from = r.Time.Add(-2 * time.Minute) // such a record is made long after its packet
	}
	return in.open.refusals.NoneSince(in.workload.Record().NetNS, kind, from, r.Time)
}

// Listening returns the sorted ports on which the workload accepts external clients.
func (in *Inspector) Listening() ([]procinfo.Port, error) {
	conn, err := procinfo.OpenDiag(in.workload.Record().NetNS)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	listening := map[procinfo.Port]bool{}
	err = conn.Waiting(func(protocol uint8, local netip.AddrPort) {
		p := procinfo.Port{Protocol: identity.Protocol(protocol), Number: local.Port()}
		if !local.Addr().IsLoopback() && !procinfo.ClientSocket(p) {
			listening[p] = true
		}
	})
	ports := slices.SortedFunc(maps.Keys(listening), func(a, b procinfo.Port) int {
		return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Number, b.Number))
	})
	return ports, err
}

const (
	// readShare limits reading source ports to 1/readShare of the time.
	readShare = 10
	// readBurst is how far the reads may exceed that share temporarily.
	readBurst = 5 * time.Second
)

// requestPorts caches the source ports of the UDP requests of a workload.
type requestPorts struct {
	mu        sync.Mutex
	from      uint16 // the first ephemeral port; 0 until it has been read
	ports     map[uint16]bool
	readAt    time.Time
	busyUntil time.Time // the end of the pause that limits the CPU share of reads
}

// ClientPorts returns the first ephemeral port of the workload.
func (in *Inspector) ClientPorts() uint16 {
	cache := &in.requestPorts
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if cache.from == 0 {
		from, err := firewall.ClientPorts(in.workload.Record().NetNS)
		if err != nil {
			return procinfo.ClientPorts // the workload is probably ending, so assume the default of Linux
		}
		cache.from = max(from, 1)
	}
	return cache.from
}

// SentFromPort reports whether the workload sent a request from the destination port of a datagram, and whether that is
// known.
func (in *Inspector) SentFromPort(r *flow.Record) (sent, known bool) {
	reader := in.reader()
	cache := &in.requestPorts
	cache.mu.Lock()
	defer cache.mu.Unlock()
	confirmedByCache := cache.ports[r.Port] && r.Time.Sub(cache.readAt) <= UDPReplyWindow
	if cache.readAt.Before(r.Time) && !confirmedByCache {
		began := time.Now()
		if reader == nil || cache.busyUntil.Sub(began) > readBurst {
			return false, false
		}
		ports, err := reader.Asking()
		cache.busyUntil = ordered.Later(cache.busyUntil, began).Add(readShare * time.Since(began))
		if err != nil {
			return false, false
		}
		cache.ports = ports
		cache.readAt = began
	}
	return cache.ports[r.Port], true
}

// servesElsewhere reports whether connections may end at a proxy's port, in a nested namespace or in a guest.
func (in *Inspector) servesElsewhere() bool {
	spec := in.workload.Spec()
	hasGuest := slices.ContainsFunc(spec.Interfaces, func(i firewall.Interface) bool { return i.Machine })
	return spec.Redirected || len(spec.Boundary) > 0 || hasGuest
}

// Forget invalidates the caches after the clock is set back.
func (in *Inspector) Forget() {
	in.Assume(nil, time.Time{})
	in.requestPorts.mu.Lock()
	defer in.requestPorts.mu.Unlock()
	in.requestPorts.readAt = time.Time{}
}

// Assume replaces the cached open ports, as if they had been read at the given time.
func (in *Inspector) Assume(ports map[procinfo.Port]bool, at time.Time) {
	in.open.mu.Lock()
	defer in.open.mu.Unlock()
	in.open.ports = ports
	in.open.readAt = at
}
