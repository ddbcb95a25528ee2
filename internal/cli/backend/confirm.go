package backend

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
)

// pending is the change that awaits confirmation. Daemons cannot write objects, so this process rolls it back.
type pending struct {
	*policyhistory.Confirmation

	mu          sync.Mutex
	log         policyhistory.Memory // the last change that awaited confirmation
	done        written              // the steps of that change, which a rollback reverts
	stop        func()               // ends the goroutine that watches its deadline
	rollbackErr error                // why a rollback at the deadline failed
}

// processClock measures deadlines from the start of this process.
func processClock() func() policyhistory.Moment {
	start := time.Now()
	return func() policyhistory.Moment {
		return policyhistory.Moment{Wall: time.Now(), Boot: "process", SinceBoot: time.Since(start)}
	}
}

// awaitConfirmation makes a written change the pending one, and starts to watch its deadline. It does not block.
func (b *Cluster) awaitConfirmation(ctx context.Context, done written, within time.Duration) *api.Pending {
	g := policyhistory.Generation{Number: cmp.Or(done.entry.number, uint64(time.Now().Unix())), Who: b.kube.User(ctx)}
	p := &b.pending
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, last := range p.log.List { // two changes within one second need different numbers
		g.Number = max(g.Number, last.Number+1)
	}
	p.Set(p.Deadline(&g, within))
	p.done = done
	p.log.List = []policyhistory.Generation{g}
	ctx, p.stop = context.WithCancel(context.WithoutCancel(ctx))
	go p.Run(ctx, b.expire)
	return p.Row()
}

// settleLocked ends the wait with the given state.
func (p *pending) settleLocked(state string) {
	p.log.List[0].State = state
	p.Set(nil)
	p.stop()
}

// expire rolls back a change unless it has been confirmed or declined in the meantime.
func (b *Cluster) expire(change *policyhistory.Pending) {
	p := &b.pending
	p.mu.Lock()
	defer p.mu.Unlock()
	if change == nil || p.Get() != change {
		return
	}
	if err := b.takeBack(context.Background(), p.done); err != nil {
		p.rollbackErr = api.Errorf(api.Internal, "an unconfirmed change is still applied: %v", err)
	}
	p.settleLocked(policyhistory.StateRolledBack)
}

// Close rolls back a change that still awaits confirmation. It returns an error if this or an earlier rollback failed.
func (b *Cluster) Close() error {
	b.expire(b.pending.Get())
	return b.pending.failure()
}

func (p *pending) failure() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.rollbackErr
}

// isAbout reports whether the generation number in a request refers to a change of Kubernetes objects, which this process
// handles, and not to a change of a daemon. The number 0 refers to whichever change awaits confirmation.
func (p *pending) isAbout(number uint64) bool {
	if number == 0 {
		return p.Get() != nil
	}
	return number >= policyhistory.FirstObjectChange
}

// decline rolls back the change that awaits confirmation, at the user's request.
func (b *Cluster) decline(ctx context.Context, r api.ApplyRequest) (api.ApplyResult, error) {
	p := &b.pending
	p.mu.Lock()
	defer p.mu.Unlock()
	change, err := p.Declined(&r, policyhistory.Log{Storage: &p.log})
	if err != nil {
		return api.ApplyResult{}, err
	}
	if change == nil {
		return api.ApplyResult{}, api.Errorf(api.Conflict, "the unconfirmed change was rolled back already")
	}
	var back []edit
	for _, e := range p.done.edits() {
		back = append(back, edit{before: e.after, after: e.before})
	}
	defer p.settleLocked(policyhistory.StateRolledBack)
	return resultOf(back, back), b.takeBack(ctx, p.done)
}

func (b *Cluster) confirm(ctx context.Context, r api.ConfirmRequest) (api.Pending, error) {
	p := &b.pending
	if !p.isAbout(r.Generation) {
		return b.daemon.Confirm(ctx, r)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	row, err := p.Confirmable(r.Generation, policyhistory.Log{Storage: &p.log})
	if cleared := p.done.cleared.Pending; err == nil && cleared != nil {
		_, err = b.daemon.Confirm(ctx, api.ConfirmRequest{Generation: cleared.Generation})
	}
	if err == nil {
		p.settleLocked(policyhistory.StateConfirmed)
	}
	return row, err
}
