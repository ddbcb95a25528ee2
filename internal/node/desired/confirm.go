package desired

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
)

// confirmPoll is the interval at which a deadline is checked, because Go timers stop while the machine sleeps, and
// at which an undo that could not be stored is retried.
const confirmPoll = time.Second

// timeLeft returns the time until the deadline. After a reboot it uses the wall clock, capped at the original duration
// in case the clock was set back.
func timeLeft(p *store.Pending, at moment) time.Duration {
	if p.Boot != "" && p.Boot == at.boot {
		return p.SinceBoot - at.sinceBoot
	}
	return min(p.Deadline.Sub(at.wall), p.Deadline.Sub(p.Began))
}

// moment is now, on both clocks.
type moment struct {
	wall      time.Time
	boot      string // which boot of the machine; empty: not known
	sinceBoot time.Duration
}

func (st *State) moment() moment {
	m := moment{wall: st.now()}
	var ts unix.Timespec
	if id, err := os.ReadFile("/proc/sys/kernel/random/boot_id"); err == nil && unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts) == nil {
		m.boot, m.sinceBoot = strings.TrimSpace(string(id)), time.Duration(ts.Nano())
	}
	return m
}

// await makes a plan wait for confirmation if the caller requested that.
func (st *State) await(p *Plan) {
	if p.confirm == 0 {
		return
	}
	g, now := p.Change.Generation, st.moment()
	g.State = store.StatePending
	pending := &store.Pending{
		Generation: g.Number, Who: g.Who, Began: now.wall, Deadline: now.wall.Add(p.confirm).Round(0),
		Boot: now.boot, SinceBoot: now.sinceBoot + p.confirm,
	}
	p.Change.Pending = &pending
}

// setPending sets or clears the change that awaits confirmation.
func (st *State) setPending(p *store.Pending) {
	st.pending.Store(p)
	select {
	case st.confirms <- struct{}{}:
	default:
	}
}

// PendingRow returns the change that awaits confirmation, or nil.
func (st *State) PendingRow() *api.Pending {
	p := st.pending.Load()
	if p == nil {
		return nil
	}
	return &api.Pending{Generation: p.Generation, Deadline: p.Deadline, Seconds: max(timeLeft(p, st.moment()), 0).Round(time.Millisecond).Seconds(), Who: p.Who}
}

func pendingError(p *store.Pending) error {
	return api.Errorf(api.Conflict, "generation %d of %s waits for confirmation until %s; keep it (bulkhead policy confirm) or undo it (bulkhead policy rollback) first",
		p.Generation, p.Who, p.Deadline.Local().Format("15:04:05"))
}

// notPending rejects a policy change while another awaits confirmation. Rollbacks and mode changes are allowed,
// because switching to learn must always work.
func (st *State) notPending(r *api.ApplyRequest) error {
	p := st.pending.Load()
	modes := r.Do == api.DoApply && len(r.Files) == 0 && !r.Prune && r.ConfirmWithin == ""
	if p == nil || modes || r.Do == api.DoRollback && r.ConfirmWithin == "" {
		return nil
	}
	return pendingError(p)
}

// Confirm keeps the change that awaits confirmation.
func (st *State) Confirm(ctx context.Context, r api.ConfirmRequest) (api.Pending, error) {
	st.change.Lock()
	defer st.change.Unlock()
	p, row := st.pending.Load(), st.PendingRow()
	if p == nil || r.Generation != 0 && r.Generation != p.Generation {
		return api.Pending{}, st.nothingToConfirm(r.Generation, p)
	}
	if timeLeft(p, st.moment()) <= 0 {
		return api.Pending{}, api.Errorf(api.Conflict, "generation %d: the deadline has passed and it is being rolled back", p.Generation)
	}
	var none *store.Pending
	e := st.audit.Entry(ctx, "confirm")
	e.Generation = p.Generation
	if err := st.store.Commit(store.Change{Pending: &none, Settled: map[uint64]string{p.Generation: store.StateConfirmed}, Audit: e}); err != nil {
		return api.Pending{}, api.Errorf(api.Internal, "%v", err)
	}
	st.setPending(nil)
	st.log.Info("confirmed", "generation", p.Generation)
	return *row, nil
}

// nothingToConfirm returns an error that explains what happened to the generation.
func (st *State) nothingToConfirm(n uint64, waits *store.Pending) error {
	if n == 0 {
		n = st.lastAwaited()
	}
	if g, err := st.stored(n); n != 0 && err == nil {
		switch g.State {
		case store.StateRolledBack:
			return api.Errorf(api.Conflict, "generation %d was rolled back: it was not confirmed in time, or was declined", n)
		case store.StateConfirmed:
			return api.Errorf(api.Conflict, "generation %d is confirmed already", n)
		}
	}
	if waits != nil {
		return api.Errorf(api.Conflict, "generation %d does not wait for confirmation; %d does", n, waits.Generation)
	}
	return api.Errorf(api.Conflict, "nothing waits for confirmation on this node; a change is confirmed on the node where it was applied")
}

// lastAwaited returns the newest generation that needed confirmation, or 0.
func (st *State) lastAwaited() (n uint64) {
	_ = st.store.Generations(func(g store.Generation) bool { // what does not decode answers nothing
		if g.State != "" {
			n = g.Number
		}
		return n == 0
	})
	return n
}

// routineConfirm reverts changes that are not confirmed in time, until ctx ends.
func (st *State) routineConfirm(ctx context.Context) error {
	var next <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-st.confirms:
		case <-next:
		}
		next = nil
		if p := st.pending.Load(); p != nil {
			wait := timeLeft(p, st.moment())
			if wait <= 0 {
				if st.undo(ctx, p) {
					continue
				}
				wait = confirmPoll
			}
			next = time.After(min(wait, confirmPoll))
		}
	}
}

// undo reverts a change whose deadline has passed. If the store cannot be written, it still reverts the active state
// and returns false to request a retry. Until then the change is stored as pending, so a restarted daemon also
// reverts it.
func (st *State) undo(ctx context.Context, pending *store.Pending) bool {
	st.change.Lock()
	defer st.change.Unlock()
	if st.pending.Load() != pending {
		return true
	}
	p, err := st.undone, error(nil)
	if p == nil {
		if p, err = st.planUndo(pending, causeDeadline); err == nil {
			err = p.finish()
		}
	}
	if err != nil {
		st.health.Warn("confirm", fmt.Sprintf("generation %d was not confirmed and cannot be undone: %v; undo it by hand", pending.Generation, err))
		return false
	}
	st.numberGeneration(ctx, p)
	if err = st.commit(p); err != nil {
		if st.undone == nil {
			st.activate(ctx, p)
		}
		st.undone = p
		st.health.Warn("confirm", fmt.Sprintf("generation %d was not confirmed; it is undone, which is not stored yet: %v", pending.Generation, err))
		return false
	}
	st.noteStored(p)
	if st.undone == nil {
		st.activate(ctx, p)
	} else {
		st.swapSnapshot(func(next *Snapshot) { next.Generation = max(next.Generation, p.committed) })
	}
	st.clearPending(p)
	st.undone = nil
	st.health.Warn("confirm", "")
	st.log.Warn("undone", "generation", pending.Generation, "reason", causeDeadline)
	return true
}
