package backend

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// commit performs edits in an order, which may be nil, and returns its steps with the stored objects. If one fails, it
// reverts the others.
func (b *Cluster) commit(ctx context.Context, edits []edit, order *api.WriteOrder) ([]step, error) {
	w := writer{Cluster: b, stored: map[api.PolicyName]*object{}}
	for _, s := range stepsOf(edits, order) {
		err := w.perform(ctx, s)
		if err == nil {
			continue
		}
		if revertErr := b.revert(context.WithoutCancel(ctx), w.done); revertErr != nil {
			return nil, api.Errorf(api.Internal, "%v; the earlier part of the change is still applied: %v", err, revertErr)
		}
		return nil, withSuffix(err, "; nothing was changed")
	}
	return w.done, nil
}

// revert undoes committed steps, except where another client has changed the object since. It passes through the same
// states as they did, so its order is as safe.
func (b *Cluster) revert(ctx context.Context, done []step) error {
	w := writer{Cluster: b, stored: map[api.PolicyName]*object{}}
	var errs []error
	for _, s := range slices.Backward(done) {
		back, err := b.inverse(ctx, s.edit)
		if err == nil {
			err = w.perform(ctx, step{back, s.stage})
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("restore %s: %w", s.object(), err))
		}
	}
	return errors.Join(errs...)
}

// warnOfOrder reports the error of a wait for the nodes, if there is one.
func (b *Cluster) warnOfOrder(err error) {
	if err != nil {
		b.options.Warn("a node may apply the parts of this change in another order: %v", err)
	}
}

// writer performs the steps of one change.
type writer struct {
	*Cluster
	done    []step
	awaited int                        // how many of them belong to earlier stages
	stored  map[api.PolicyName]*object // the results of those steps
	hurried bool                       // a wait has failed, so the next would only delay the change again
}

// perform writes one step. At the start of a stage, it first waits for the nodes.
func (w *writer) perform(ctx context.Context, s step) error {
	if open := w.done[w.awaited:]; len(open) > 0 && open[0].stage != s.stage && !w.hurried {
		w.awaited = len(w.done)
		if err := w.awaitNodes(ctx, netEdits(open)); err != nil && ctx.Err() == nil {
			w.hurried = true // objects must also be writable while a daemon does not answer
			w.warnOfOrder(err)
		}
	}

	name := s.object().name()
	if live := w.stored[name]; live != nil { // it has an intermediate version
		s.before = live
		if s.after != nil {
			s.after = s.after.clone()
			s.after.ResourceVersion = live.ResourceVersion
		}
	}
	result, err := w.write(ctx, s.edit, false)
	if err == nil {
		w.stored[name] = result.after
		w.done = append(w.done, step{result, s.stage})
	}
	return err
}
