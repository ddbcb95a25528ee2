package policyhistory

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// confirmPoll is the interval at which a deadline is checked and a failed undo is retried. A single timer would not do,
// because Go timers stop while the machine sleeps.
const confirmPoll = time.Second

// Pending is a change that is undone at its deadline unless it is confirmed.
type Pending struct {
	Generation uint64    `json:"generation"`
	Who        string    `json:"who"`
	Began      time.Time `json:"began"`
	Deadline   time.Time `json:"deadline"`

	// Within one boot, the deadline is measured from the boot, so that changes of the clock do not affect it.
	Boot      string        `json:"boot"`
	SinceBoot time.Duration `json:"sinceBoot"`
}

// Moment is a time on both the wall clock and the clock that counts from the machine's boot.
type Moment struct {
	Wall      time.Time
	Boot      string // identifies the boot; empty if unknown
	SinceBoot time.Duration
}

// timeLeft returns the time until the deadline. After a reboot it uses the wall clock, capped at the original duration
// in case the clock was set back.
func timeLeft(p *Pending, at Moment) time.Duration {
	if p.Boot != "" && p.Boot == at.Boot {
		return p.SinceBoot - at.SinceBoot
	}
	return min(p.Deadline.Sub(at.Wall), p.Deadline.Sub(p.Began))
}

// Confirmation has the change that awaits confirmation. Its owner serializes confirming and undoing that change.
type Confirmation struct {
	now     func() Moment
	pending atomic.Pointer[Pending]
	changed chan struct{}
}

// NewConfirmation returns a Confirmation that awaits nothing.
func NewConfirmation(now func() Moment) *Confirmation {
	return &Confirmation{now: now, changed: make(chan struct{}, 1)}
}

// Deadline marks a generation as pending, and returns the value for Set.
func (c *Confirmation) Deadline(g *Generation, within time.Duration) *Pending {
	now := c.now()
	g.State = StatePending
	return &Pending{
		Generation: g.Number,
		Who:        g.Who,
		Began:      now.Wall,
		Deadline:   now.Wall.Add(within).Round(0), // without the monotonic clock
		Boot:       now.Boot,
		SinceBoot:  now.SinceBoot + within,
	}
}

// Set sets or clears the pending change.
func (c *Confirmation) Set(p *Pending) {
	c.pending.Store(p)
	select {
	case c.changed <- struct{}{}:
	default: // Run has a wake-up waiting already
	}
}

// Get returns the pending change, or nil.
func (c *Confirmation) Get() *Pending { return c.pending.Load() }

// Row describes the pending change, or returns nil.
func (c *Confirmation) Row() *api.Pending {
	p := c.Get()
	if p == nil {
		return nil
	}
	remaining := max(timeLeft(p, c.now()), 0).Round(time.Millisecond)
	return &api.Pending{Generation: p.Generation, Deadline: p.Deadline, Seconds: remaining.Seconds(), Who: p.Who}
}

// Admit rejects a policy change while another is pending. Rollbacks and mode changes are allowed, because switching to
// learn must always work.
func (c *Confirmation) Admit(r *api.ApplyRequest) error {
	onlyModes := r.Do == api.DoApply && len(r.Files) == 0 && !r.Prune
	allowed := (onlyModes || r.Do == api.DoRollback || r.Do == api.DoUndo) && r.ConfirmWithin == ""
	if p := c.Get(); p != nil && !allowed {
		return pendingError(p)
	}
	return nil
}

// Warnings names the policies of the pending change that a finished plan edits, because the rollback will skip them.
func (c *Confirmation) Warnings(plan *change.Plan, l Log) (warnings []string) {
	p := c.Get()
	if p == nil {
		return nil
	}
	g, err := l.find(p.Generation)
	if err != nil {
		return []string{fmt.Sprintf("the unconfirmed change %d cannot be rolled back: %v", p.Generation, err)}
	}
	for _, written := range g.Changes {
		if stillApplies(written, plan.Before) && !stillApplies(written, plan.After) {
			ref, _ := state.ParsePolicyRef(written.Slot) // it names a current policy
			warnings = append(warnings, fmt.Sprintf("policy %s is part of the unconfirmed change %d; after this edit, "+
				"it stays even if that change is rolled back", ref, p.Generation))
		}
	}
	return warnings
}

func pendingError(p *Pending) error {
	return api.Errorf(api.Conflict, "generation %d of %s waits for confirmation until %s; keep it (%s) or undo it (%s) first",
		p.Generation, p.Who, p.Deadline.Local().Format("15:04:05"),
		advice.Advice{Command: "bulkhead policy confirm", Purpose: advice.Record, Change: p.Generation},
		advice.Advice{Command: command.Undo(p.Generation).String(), Purpose: advice.Undo, Change: p.Generation})
}

// Declined returns the pending change that the rollback or undo r reverts, or nil if no change is pending. It returns an
// error if r refers to any other change. The log l is used only to add detail to that error.
func (c *Confirmation) Declined(r *api.ApplyRequest, l Log) (*Pending, error) {
	p := c.Get()
	switch {
	case r.Pending != 0 && (p == nil || r.Pending != p.Generation):
		return nil, api.Errorf(api.Conflict, "%v; nothing was undone", l.notPending(r.Pending, p))
	case p != nil && r.Change != 0 && r.Change != p.Generation:
		return nil, pendingError(p)
	case p != nil && r.Generation != nil && *r.Generation+1 != p.Generation: // it would not revert exactly the pending change
		return nil, pendingError(p)
	}
	return p, nil
}

// Confirmable returns the pending change if it is generation n, or if n is 0, and its deadline has not passed.
func (c *Confirmation) Confirmable(n uint64, l Log) (api.Pending, error) {
	switch row := c.Row(); {
	case row == nil || (n != 0 && n != row.Generation):
		return api.Pending{}, l.notPending(n, c.Get())
	case row.Seconds == 0:
		return api.Pending{}, api.Errorf(api.Conflict, "generation %d: the deadline has passed and it is being rolled back", row.Generation)
	default:
		return *row, nil
	}
}

// notPending explains what happened to generation n, or to the last one that was pending if n is 0.
func (l Log) notPending(n uint64, pending *Pending) error {
	isMeant := func(g *Generation) bool { return g.Number == n || (n == 0 && g.State != "") }
	g, _ := l.Latest(isMeant) // the generation only adds detail to the message
	switch {
	case g != nil && g.State == StateRolledBack:
		return api.Errorf(api.Conflict, "generation %d was rolled back: it was not confirmed in time, or was declined", g.Number)
	case g != nil && g.State == StateConfirmed:
		return api.Errorf(api.Conflict, "generation %d is confirmed already", g.Number)
	case pending != nil:
		return api.Errorf(api.Conflict, "generation %d does not wait for confirmation; %d does", n, pending.Generation)
	}
	return api.Errorf(api.Conflict, "nothing waits for confirmation on this node; "+
		"a change is confirmed on the node where it was applied")
}

// Expire calls undo if the deadline has passed. It returns when to check again, or 0 if nothing is pending.
func (c *Confirmation) Expire(undo func(*Pending)) time.Duration {
	p := c.Get()
	if p == nil {
		return 0
	}
	if remaining := timeLeft(p, c.now()); remaining > 0 {
		return min(remaining, confirmPoll)
	}
	undo(p)
	return confirmPoll
}

// Run calls undo from the deadline on until the change is no longer pending. It returns when ctx ends.
func (c *Confirmation) Run(ctx context.Context, undo func(*Pending)) {
	for {
		var next <-chan time.Time
		if wait := c.Expire(undo); wait > 0 {
			next = time.After(wait)
		}
		select {
		case <-ctx.Done():
			return
		case <-c.changed:
		case <-next:
		}
	}
}
