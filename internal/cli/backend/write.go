package backend

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// written records the steps of a change, in the order in which they were performed.
type written struct {
	first    []step          // the edits that were committed first
	cleared  api.ApplyResult // the removal of modes set by command, which would override the new labels
	last     []step          // the edits that had to wait for that removal, if any
	warnings []string

	began       time.Time
	overrides   map[string]string // the modes that cleared removed, by service
	generations []uint64          // that the daemons have made for the change
	entry       recorded
}

func (w written) edits() []edit { return netEdits(slices.Concat(w.first, w.last)) }

// writeChange performs the edits of a plan and then removes its overrides, the modes that were set by command. On an error
// it reverts what it has done.
//
// The order differs if the new mode blocks nothing. An override may be enforce, and would then enforce the new policies
// until it is removed. In that case the Namespaces are written first, then the overrides are removed, and the policies
// are written last.
func (b *Cluster) writeChange(ctx context.Context, r api.ApplyRequest, p *plan, edits []edit) (done written, err error) {
	settleOrWarn := func(p *plan) {
		if err := b.settle(ctx, p); err != nil {
			done.warnings = []string{"the change is stored, but may not be active: " + err.Error()}
		}
	}
	done.began = time.Now()
	firstPlan := p
	firstEdits := edits
	removal := api.ApplyRequest{Mode: api.ModeDefault, Services: p.overrides, Message: r.Message, ConfirmWithin: r.ConfirmWithin}

	firstPolicy := slices.IndexFunc(edits, edit.isOfPolicy)
	mayEnforce := r.Mode == policy.Enforce.String() || r.Mode == api.ModeDefault
	policiesLast := firstPolicy >= 0 && len(p.overrides) > 0 && !mayEnforce
	if policiesLast {
		firstPlan = &plan{labels: p.labels, overrides: p.overrides}
		firstEdits = edits[:firstPolicy]
		removal.Wait = settleTime.String()
		removal.ConfirmWithin = extendDeadline(r.ConfirmWithin)
	}

	if done.overrides, err = b.modesByCommand(ctx, p.overrides); err != nil {
		return done, err
	}
	if done.first, err = b.commit(ctx, firstEdits, p.order); err != nil {
		return done, err
	}
	settleOrWarn(firstPlan)
	if len(p.overrides) > 0 {
		if done.warnings == nil && firstPolicy >= 0 {
			b.warnOfOrder(b.awaitNodes(ctx, nil)) // the removal travels by gossip, and could overtake the objects
		}
		done.cleared, err = b.daemon.Apply(ctx, removal)
		done.generations = generationOf(done.cleared)
	}
	if r.ConfirmWithin == "" {
		done.cleared.Pending = nil // this request asked for no confirmation, so a pending change is another client's
	}
	if err == nil && policiesLast {
		done.last, err = b.commit(ctx, edits[firstPolicy:], p.order)
		if err == nil {
			settleOrWarn(p)
		}
	}
	if err != nil {
		err = errors.Join(err, b.takeBack(ctx, done))
	}
	return done, err
}

// generationOf returns the number of a daemon's change as a list of one, which is empty if the request changed nothing.
func generationOf(r api.ApplyResult) []uint64 {
	if r.Change == 0 {
		return nil
	}
	return []uint64{r.Change}
}

// extendDeadline returns the time for confirming a removal of overrides that precedes the policies. The deadline of the
// policies starts later, and the overrides must not return while the policies exist.
func extendDeadline(confirmWithin string) string {
	const margin = 3 * settleTime
	d, err := time.ParseDuration(confirmWithin)
	if err != nil || d+margin > change.MaxConfirm {
		return confirmWithin
	}
	return (d + margin).String()
}

// takeBack reverts a change, even if ctx has ended.
func (b *Cluster) takeBack(ctx context.Context, done written) error {
	ctx = context.WithoutCancel(ctx)
	err := b.revert(ctx, done.last)
	if c := done.cleared; c.Pending != nil {
		// An error is ignored, because the daemon rolls the removal back at its own deadline anyway.
		_, _ = b.daemon.Apply(ctx, api.ApplyRequest{Do: api.DoRollback, Pending: c.Pending.Generation})
	} else if c.Generation > 0 && len(c.Modes) > 0 { // if no mode was removed, the generation is not ours to undo
		err = errors.Join(err, b.undoGeneration(ctx, c.Generation))
	}
	if err := errors.Join(err, b.revert(ctx, done.first)); err != nil {
		return err
	}
	b.recordDecline(ctx, done.entry)
	return nil
}

// undoGeneration reverts a generation of the daemon if it is still the newest.
func (b *Cluster) undoGeneration(ctx context.Context, n uint64) error {
	own, err := b.daemon.History(ctx, 1)
	if err == nil && (len(own) == 0 || own[0].Number != n) {
		err = errors.New("there is a later change")
	}
	if err == nil {
		before := n - 1
		_, err = b.daemon.Apply(ctx, api.ApplyRequest{Do: api.DoRollback, Generation: &before})
	}
	if err != nil {
		return fmt.Errorf("the modes set by command stay removed (generation %d): %w", n, err)
	}
	return nil
}
