// Package handover keeps a call denied while a change of policy moves its denial from one end to the other.
//
// The two ends apply a change at different moments, so the call would pass if the end that stops denying it came first.
// That end therefore holds its denial until the other has taken it over. It holds only calls that the new state denies
// too, so no permission waits and the nodes need not coordinate.
package handover

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// Wait is how long a denial is held for a peer whose rules are not confirmed, such as one on another node.
	Wait = 10 * time.Second
	// maxHeld limits the peers for which one workload holds denials.
	maxHeld = 1024
)

// Holder has the denials that one workload holds. The zero value is ready, and safe for concurrent use.
type Holder struct {
	mu     sync.Mutex
	before *state.State // that of the workload's latest rules, without its view
	sides  policy.Sides // of before
	held   []denial
}

// denial is a set of calls with one address of a peer.
type denial struct {
	dir   policy.Direction // at the workload
	peer  string           // the ID of the other end
	addr  netip.Addr
	ports portset.Set
	until time.Time
}

// Holding reports whether any denial is held. Every change must then reach [Holder.Sides], because it may allow the call.
func (h *Holder) Holding() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.held) > 0
}

// Skip advances to a state in which the workload has the same rules.
func (h *Holder) Skip(s *state.State) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.before = s.At(nil)
}

// Sides advances to a state, and returns the workload's sides in it with the denials that must be held. confirmed reports
// whether a peer is known to enforce that state.
func (h *Holder) Sides(s *state.State, me *identity.Workload, sides policy.Sides, now time.Time,
	confirmed func(*identity.Workload) bool) policy.Sides {
	// The state is computed without the lock, because confirmed takes those of other workloads.
	h.mu.Lock()
	before, had, candidates := h.before, h.sides, slices.Clone(h.held)
	h.mu.Unlock()

	if !s.Enforces(me) {
		candidates = nil // a lower mode, above all the emergency switch, applies immediately
	} else if before != nil && before.Enforces(me) && !s.SetOf(me.ID).SameFor(before.SetOf(me.ID), me) {
		c := change{before.At(s.View), s, me, now.Add(Wait)}
		candidates = slices.Concat(candidates,
			c.moved(policy.Egress, had.Egress, sides.Egress), c.moved(policy.Ingress, had.Ingress, sides.Ingress))
	}

	var held []denial
	for _, d := range candidates {
		peer := s.View.OwnerFor(me, d.addr)
		if peer == nil || peer.ID != d.peer || !now.Before(d.until) || confirmed(peer) || len(held) == maxHeld {
			continue
		}
		if d.ports = d.ports.Without(allowedByPeer(s, me, peer, d)); len(d.ports) > 0 {
			held = append(held, d)
		}
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	h.before, h.sides, h.held = s.At(nil), sides, held
	return withDenials(sides, s.View, held)
}
