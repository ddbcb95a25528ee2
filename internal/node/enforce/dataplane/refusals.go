package dataplane

import (
	"sync"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// refusals caches the quarantined peers, which all workloads of the node need.
type refusals struct {
	mu     sync.Mutex
	state  *state.State // with view, the input of latest; nil if there are no quarantines
	view   *identity.View
	latest *state.Refusals
}

// of returns the refusals of a state. An unchanged result is the same pointer.
func (r *refusals) of(s *state.State, view *identity.View) *state.Refusals {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case !s.HasQuarantines():
		r.state, r.view, r.latest = nil, nil, nil
	case s != r.state || view != r.view:
		r.state, r.view = s, view
		if next := s.At(view).Refusals(); !next.Equal(r.latest) {
			r.latest = next
		}
	}
	return r.latest
}

// refusing returns one side of the workload without the calls from or to quarantined peers.
func (f *facts) refusing(dir policy.Direction, side policy.Side) policy.Side {
	if f.mode != policy.Enforce || f.quarantined {
		return side
	}
	return f.refusals.Deny(f.view, f.me, dir, side)
}

// noteRefusals records the refusals that the active rules have.
func (w *workload) noteRefusals(f *facts) {
	w.refused.Store(f.refusals)
	if w.hasOtherRefusals(w.dp.desired.Snapshot(), w.dp.index.View()) {
		w.schedule("quarantine") // a change came before the record, so it may have missed this workload
	}
}

// hasOtherRefusals reports whether the active rules refuse other peers than a state does.
func (w *workload) hasOtherRefusals(s *state.State, view *identity.View) bool {
	wanted := w.dp.refusals.of(s, view)
	active := w.refused.Load()
	return active != wanted && !active.Equal(wanted)
}
