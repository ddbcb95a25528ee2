// Package helddenial keeps a call denied while a change of policy moves its denial from one end to the other.
//
// The two ends apply a change at different moments, so the call would pass if the end that stops denying it came first.
// That end therefore holds its denial until the node of the other confirms its rules, however long that takes. It holds
// only calls that the new state denies too, so no permission waits.
package helddenial

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxHeld limits the peers for which one workload holds denials.
const maxHeld = 1024

// Holder has the denials that one workload holds. The zero value is ready, and safe for concurrent use.
type Holder struct {
	mu     sync.Mutex
	before *state.State  // that of the workload's latest rules, without its view
	sides  *policy.Sides // of before; nil if an earlier daemon computed them
	held   []Denial      // replaced, never modified
}

// Denial is a set of calls with one address of a peer. It is stored as JSON.
type Denial struct {
	Outgoing bool               // the workload is the client
	Peer     *identity.Workload // as it was last known, because the workloads of a node that is down are forgotten
	Addr     netip.Addr
	Ports    portset.Set

	since time.Time // when [Holder.Held] began to return it; zero before
}

// direction returns that of the calls at the workload.
func (d Denial) direction() policy.Direction {
	if d.Outgoing {
		return policy.Egress
	}
	return policy.Ingress
}

// Age returns how long this daemon has held the denial.
func (d Denial) Age() time.Duration { return time.Since(d.since) }

// Resume continues from the state and the denials that an earlier daemon stored.
func (h *Holder) Resume(s *state.State, held []Denial) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.before = s.At(nil)
	h.holdLocked(slices.DeleteFunc(slices.Clone(held), func(d Denial) bool { return d.Peer == nil }))
}

func (h *Holder) holdLocked(list []Denial) {
	for i := range list {
		list[i].since = cmp.Or(list[i].since, time.Now())
	}
	h.held = list
}

// Held returns the denials, which must not be modified.
func (h *Holder) Held() []Denial {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.held
}

// Holding reports whether any denial is held. Every change must then reach [Holder.Sides], because it may allow the call.
func (h *Holder) Holding() bool { return len(h.Held()) > 0 }

// Skip advances to a state in which the workload has the same rules.
func (h *Holder) Skip(s *state.State) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.before = s.At(nil)
}

// Sides advances to a state, and returns the workload's sides in it with the denials that must be held. released reports
// whether a denial is no longer needed in that state.
func (h *Holder) Sides(s *state.State, me *identity.Workload, sides policy.Sides, released func(Denial) bool) policy.Sides {
	// The state is computed without the lock, because released takes those of other workloads.
	h.mu.Lock()
	before, had, candidates := h.before, h.sides, h.held
	h.mu.Unlock()
	if before != nil {
		before = before.At(s.View) // a quarantine applies to a name, which only a view has
	}

	if !s.Enforces(me) {
		candidates = nil // a lower mode, above all the emergency switch, applies immediately
	} else if before != nil && before.Enforces(me) && !s.SetOf(me.ID).SameFor(before.SetOf(me.ID), me) {
		candidates = slices.Concat(candidates, change{before, s, me}.allMoved(had, sides))
	}

	var held []Denial
	for _, d := range candidates {
		if owner := s.View.OwnerFor(me, d.Addr); owner != nil {
			if state.RulesKey(owner) != state.RulesKey(d.Peer) {
				continue
			}
			d.Peer = owner
		}
		if released(d) || len(held) == maxHeld {
			continue
		}
		d.Ports = d.Ports.Without(allowedByPeer(s, me, d))
		if len(d.Ports) > 0 {
			held = append(held, d)
		}
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	h.before, h.sides = s.At(nil), &sides
	h.holdLocked(held)
	return withDenials(sides, s.View, held)
}
