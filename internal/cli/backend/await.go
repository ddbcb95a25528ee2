package backend

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

// settleTime limits the wait until daemons have seen a change.
const settleTime = 10 * time.Second

// poll calls a function until it reports true or an error, and reports false after settleTime.
func poll(ctx context.Context, check func(context.Context) (bool, error)) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	for delay := 25 * time.Millisecond; ; delay = min(2*delay, time.Second) {
		if done, err := check(ctx); (done || err != nil) && ctx.Err() == nil {
			return done, err
		}
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return false, nil
		}
	}
}

// settle waits until the daemon has the change, so that the next command sees it.
func (b *Cluster) settle(ctx context.Context, p *plan) error {
	ctx = api.WithReportsSince(ctx, time.Now().Add(-time.Minute)) // the other nodes do not matter to these previews
	seen, err := poll(ctx, func(ctx context.Context) (bool, error) { return b.hasSeen(ctx, p) })
	switch {
	case api.HasCode(err, api.NotReady):
		return err
	case !seen && err == nil: // other errors mean that this user cannot preview the change
		return fmt.Errorf("the daemon has not received it within %v; see: kubectl bulkhead status", settleTime)
	}
	return nil
}

// hasSeen reports whether the objects of a plan would make no difference to the daemon.
func (b *Cluster) hasSeen(ctx context.Context, p *plan) (bool, error) {
	if len(p.deletes) > 0 { // a preview fails as soon as one of them is gone
		deleted := map[api.PolicyName]bool{}
		for _, o := range p.deletes {
			deleted[o.name()] = true
		}
		remains := func(p api.Policy) bool { return p.Source == state.SourceKubernetes && deleted[nameOf(p)] }
		if active, err := b.daemon.Policies(ctx); err != nil || slices.ContainsFunc(active, remains) {
			return false, err
		}
	}
	if len(p.puts)+len(p.labels) == 0 {
		return true, nil
	}

	whole, err := b.previewPlan(ctx, &plan{puts: p.puts, labels: p.labels, overrides: p.overrides})
	if err != nil || len(whole.Created)+len(whole.Changed)+len(whole.Removed) > 0 {
		return false, err
	}
	if whole.Order != nil { // it also lists the labels that change no mode yet
		return len(whole.Order.Writes) == 0, nil
	}

	// An older daemon reports only modes. Removing the overrides changes these even after it has received the objects, so
	// they are compared with a preview of that removal alone.
	var removalOnly api.Preview
	if len(p.overrides) > 0 {
		removalOnly, err = b.previewPlan(ctx, &plan{overrides: p.overrides})
	}
	return slices.Equal(whole.Modes, removalOnly.Modes), err
}

// awaitNodes waits until all running daemons have applied some committed edits: first one, and then all that differ
// from it.
func (b *Cluster) awaitNodes(ctx context.Context, edits []edit) error {
	if b.IsTeam() {
		return b.awaitAsTeam(ctx, edits)
	}
	if err := b.settle(ctx, planOf(edits)); err != nil {
		return err
	}

	agree, err := poll(api.WithScope(ctx, api.Scope{Node: api.AllNodes}), func(ctx context.Context) (bool, error) {
		status, err := b.daemon.Status(ctx)
		digests := map[string]bool{}
		for _, n := range status.Nodes {
			if k := n.Kubernetes; k != nil && k.Applying {
				return false, nil
			} else if k != nil && k.Digest != "" { // older daemons have none
				digests[k.Digest] = true
			}
		}
		return len(digests) <= 1, err
	})
	if !agree && err == nil {
		return errors.New("not all nodes have the same policies and modes; see: kubectl bulkhead status")
	}
	return err
}

// planOf returns the plan that leads to some edits.
func planOf(edits []edit) *plan {
	p := &plan{}
	for _, e := range edits {
		switch {
		case e.after == nil:
			p.deletes = append(p.deletes, e.before)
		case e.isOfPolicy():
			p.puts = append(p.puts, generated(e.after.manifest()))
		default:
			for service, c := range labelChanges(e) {
				p.labels = append(p.labels, api.ModeLabel{Namespace: e.after.Name, Service: service, Mode: c.after})
			}
		}
	}
	return p
}
