package attach

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/subnet"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Docker uses an address before the daemon can know it. This causes two kinds of early packets, which raise no alert:
//
//   - Docker's resolver returns the address of a container that has not started yet. The rules of a client then drop a
//     call that nothing could have answered.
//   - Docker announces the address of an interface that it adds to a running container. The guard takes that address for
//     a foreign one.

const (
	// startingWait limits the time from such a packet to the attachment. A booting host is slow.
	startingWait  = 20 * time.Second
	startingEvery = 100 * time.Millisecond
	// maxAwaiting limits the records that wait for an attachment. Others are evaluated immediately.
	maxAwaiting = 256
)

// WithoutEarlyPackets returns a function that passes flow records to next, except those of early packets. If a
// record may turn out to be early, it is held back until the daemon learns the address, for at most startingWait.
func (h *Handler) WithoutEarlyPackets(next func(string, flow.Record)) func(string, flow.Record) {
	var waiting atomic.Int32
	return func(id string, r flow.Record) {
		w := h.suspectOfEarlyPacket(id, &r)
		if w == nil {
			next(id, r)
			return
		}
		awaitsAttachment := h.callsUnknownNeighbour
		isEarly := h.isEarlyCall
		if r.Event == flow.Spoof {
			awaitsAttachment = hasUnannouncedInterface
			isEarly = h.isEarlyFrame
		}
		pass := func() {
			if !isEarly(w, r) {
				next(id, r)
			}
		}
		if waiting.Load() >= maxAwaiting || !awaitsAttachment(w, r) {
			pass()
			return
		}
		waiting.Add(1)
		h.dataplane.Go(func() {
			defer waiting.Add(-1)
			waitWhile(w.Context(), func() bool { return awaitsAttachment(w, r) })
			pass()
		})
	}
}

// waitWhile polls a condition until it is false, ctx ends or startingWait has passed.
func waitWhile(ctx context.Context, condition func() bool) {
	deadline := time.Now().Add(startingWait)
	for time.Now().Before(deadline) && ctx.Err() == nil && condition() {
		time.Sleep(startingEvery)
	}
}

// suspectOfEarlyPacket returns the workload of a record if it is Docker's and its packet was denied, and otherwise nil.
func (h *Handler) suspectOfEarlyPacket(id string, r *flow.Record) dataplane.Workload {
	deniedCall := r.Stopped() && r.Direction == policy.Egress
	if r.Event == flow.Spoof || deniedCall {
		if w := h.dataplane.Lookup(id); w != nil && w.Record().Engine == fromDocker {
			return w
		}
	}
	return nil
}

// callsUnknownNeighbour reports whether the server of a record is on the client's bridge, but is no workload.
func (h *Handler) callsUnknownNeighbour(_ dataplane.Workload, r flow.Record) bool {
	return h.index.View().Peer(r.Server).Kind == identity.World && h.subnets.share(r.Client, r.Server)
}

func hasUnannouncedInterface(w dataplane.Workload, _ flow.Record) bool {
	return slices.ContainsFunc(w.Record().Interfaces, func(i store.Interface) bool { return i.Found })
}

// precedesRules reports whether a packet may be older than the rules for the last attachment of a workload.
func precedesRules(r flow.Record, w dataplane.Workload) bool {
	return w != nil && r.Time.Sub(w.Attached()) < 2*peersWait
}

// isEarlyFrame reports whether a frame has the addresses of an interface that was attached later.
func (h *Handler) isEarlyFrame(w dataplane.Workload, r flow.Record) bool {
	return precedesRules(r, w) && slices.ContainsFunc(w.Record().Interfaces, func(i store.Interface) bool {
		own := slices.Contains(i.Addrs, r.Client) || r.Client == subnet.LinkLocal(r.SourceMAC[:]) || r.Client.IsUnspecified()
		return own && !i.Found && i.MAC == net.HardwareAddr(r.SourceMAC[:]).String()
	})
}

// isEarlyCall reports whether policy allows a dropped call, and the client could not know its server yet.
func (h *Handler) isEarlyCall(w dataplane.Workload, r flow.Record) bool {
	view := h.index.View()
	client := view.Workload(w.ID())
	if client == nil {
		return false
	}
	server := view.PeerFor(client, view.Peer(r.Server))
	call := policy.Connection{Client: resolve.PodPeer(client), Server: server, Protocol: r.Protocol, Port: r.Port}
	if !precedesRules(r, h.dataplane.OfPeer(server)) {
		return false
	}
	return h.desired.Snapshot().At(view).Decide(call).Verdict == policy.Allow
}

// nodeSubnets caches the subnets of the node's interfaces for a second.
type nodeSubnets struct {
	mu   sync.Mutex
	read time.Time
	list []net.Addr
}

// share reports whether two addresses are in one of the subnets.
func (s *nodeSubnets) share(a, b netip.Addr) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.read) > time.Second {
		s.list, _ = net.InterfaceAddrs() // without them, no record waits
		s.read = time.Now()
	}
	return slices.ContainsFunc(s.list, func(own net.Addr) bool {
		n, ok := own.(*net.IPNet)
		return ok && n.Contains(a.AsSlice()) && n.Contains(b.AsSlice())
	})
}
