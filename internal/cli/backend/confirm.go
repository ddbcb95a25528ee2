package backend

import (
	"context"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// pending is the change that awaits confirmation. Daemons cannot write objects, so this process rolls it back.
type pending struct {
	mu     sync.Mutex
	change *api.Pending // nil: none
	undo   undo
	timer  *time.Timer
	failed error // of a rollback at the deadline
}

// undo is what a rollback reverts.
type undo struct {
	edits      []edit
	generation *api.Pending // of the daemon, if the change also removed modes set by command
}

func (p *pending) get() *api.Pending {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.change == nil {
		return nil
	}
	out := *p.change
	out.Seconds = max(time.Until(out.Deadline).Seconds(), 0)
	return &out
}

// takeLocked ends the wait for a change, or for any if number is 0.
func (p *pending) takeLocked(number uint64) (api.Pending, undo, error) {
	if p.change == nil || number != 0 && number != p.change.Generation {
		return api.Pending{}, undo{}, api.Errorf(api.Conflict, "change %d does not await confirmation; it was already confirmed or rolled back", number)
	}
	change, u := *p.change, p.undo
	p.timer.Stop()
	p.change, p.undo = nil, undo{}
	return change, u, nil
}

func (b *Cluster) awaitConfirmation(ctx context.Context, u undo, within time.Duration) *api.Pending {
	now, p := time.Now(), &b.pending
	change := api.Pending{Generation: uint64(now.Unix()), Deadline: now.Add(within), Seconds: within.Seconds(), Who: b.kube.User(ctx)}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.change, p.undo = &change, u
	p.timer = time.AfterFunc(within, func() { b.expire(change.Generation) })
	return &change
}

func (b *Cluster) expire(number uint64) {
	p := &b.pending
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, u, err := p.takeLocked(number); err == nil {
		if err := b.rollBack(context.Background(), u); err != nil {
			p.failed = api.Errorf(api.Internal, "an unconfirmed change is still applied: %v", err)
		}
	}
}

// Close rolls back a change that still awaits confirmation. It returns an error if this or an earlier rollback failed.
func (b *Cluster) Close() error {
	b.expire(0)
	return b.pending.failure()
}

func (p *pending) failure() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.failed
}

func (b *Cluster) rollBackPending(ctx context.Context, number uint64) (api.ApplyResult, error) {
	b.pending.mu.Lock()
	defer b.pending.mu.Unlock()
	_, u, err := b.pending.takeLocked(number)
	if err != nil {
		return api.ApplyResult{}, err
	}
	var back []edit
	for _, e := range u.edits {
		back = append(back, edit{e.after, e.before})
	}
	return resultOf(back, back), b.rollBack(context.WithoutCancel(ctx), u)
}

func (b *Cluster) rollBack(ctx context.Context, u undo) error {
	if u.generation != nil { // on an error, the daemon rolls it back at its own deadline
		_, _ = b.daemon.Apply(ctx, api.ApplyRequest{Do: api.DoRollback, Pending: u.generation.Generation})
	}
	return b.revert(ctx, u.edits)
}

func (b *Cluster) confirm(ctx context.Context, r api.ConfirmRequest) (api.Pending, error) {
	if r.Generation < firstObjectChange && (r.Generation != 0 || b.pending.get() == nil) {
		return b.daemon.Confirm(ctx, r)
	}
	b.pending.mu.Lock()
	defer b.pending.mu.Unlock()
	change, u, err := b.pending.takeLocked(r.Generation)
	if err == nil && u.generation != nil {
		_, err = b.daemon.Confirm(ctx, api.ConfirmRequest{Generation: u.generation.Generation})
	}
	return change, err
}
