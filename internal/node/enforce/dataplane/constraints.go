package dataplane

import (
	"context"
	"errors"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/partial"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Reasons why a policy is applied only in part.
var (
	errUnreadable = errors.New("it keeps its earlier rules, because a stored policy cannot be read")
	errLimit      = errors.New("bound reached")
	errDeferred   = errors.New("isolation is deferred until the Kubernetes API has listed pods, namespaces, Services and policies")
)

// constraints are the reasons why applying a workload's whole policy could cut allowed traffic. The zero value has none.
type constraints struct {
	coverage   Coverage                    // other than Complete: the isolation of a running workload is deferred
	unreadable string                      // the stored policy for which the earlier rules are kept, if any
	only       func(policy.Direction) bool // reports whether only unreadable policies isolate a direction
	limit      int                         // the maximum number of entries
	overLimit  error                       // the reason to give if the rules exceed limit; nil if they cannot
	exhausts   error                       // not nil: copies of large groups would exhaust the node, so the active rules stay

	mode   policy.Mode  // the mode that the active sides were read for
	active policy.Sides // the policy that the kernel applies; read only if one of the above needs it
}

// gatherConstraints finds the constraints of a workload, and opens the namespace if there are any.
func (w *workload) gatherConstraints(ctx context.Context, g *nsHandle, f *facts) (constraints, error) {
	unreadable := f.state.UnreadableFor(w.id)
	frozen := g.freeze.update(w.adopted && unreadable != "", f.mode)
	if f.mode == policy.Learn {
		w.reportEntries(g, 0)
		return constraints{}, nil
	}
	entries := partial.Entries(f.sides)
	w.reportEntries(g, entries)
	c := constraints{limit: entriesHeadroom * w.dp.cfg.MaxEntries, exhausts: w.exhausts(f), mode: f.mode}
	// A container that starts now has no traffic to cut, and a quarantine does not depend on peers.
	if f.wasRunning && !f.quarantined {
		c.coverage = f.coverage
	}
	if frozen {
		c.unreadable = unreadable
		c.only = func(dir policy.Direction) bool { return f.state.OnlyUnreadable(f.me, dir) }
	}
	fits := entries <= c.limit && c.exhausts == nil
	if fits && c.coverage == Complete && !frozen {
		return constraints{}, nil
	}
	c.overLimit = w.limitError(entries)
	if err := w.open(ctx, g, nil); err != nil { // after a restart, only the kernel knows the active policy
		return constraints{}, err
	}
	if active := w.Active(); c.exhausts != nil && active.Valid {
		c.mode = active.Spec.Mode
	}
	c.active = g.ns.ActiveSides(c.mode)
	return c, nil
}

// keepsActive reports whether constrain may keep active rules that the desired ones lack.
func (c constraints) keepsActive() bool {
	return c.coverage == Partial || c.unreadable != "" || c.exhausts != nil
}

// defersEgress reports whether constrain keeps the active egress permissions instead of enforcing those of spec.
func (c constraints) defersEgress(spec firewall.Spec) bool {
	if c.coverage == Complete || spec.Mode != policy.Enforce {
		return false
	}
	newlyIsolated := spec.Sides.Egress.Isolated && !c.active.Egress.Isolated
	return c.coverage == Partial || newlyIsolated
}

// constrain returns the part of spec that can be applied without cutting allowed traffic, and the reason if that is
// not all of it.
func (c constraints) constrain(spec firewall.Spec) (_ firewall.Spec, reduced error) {
	if c.exhausts != nil {
		spec.Mode = c.mode
		spec.Sides = partial.Freeze(spec.Sides, c.active, func(policy.Direction) bool { return true })
		return spec, c.exhausts
	}
	reduce := func(sides policy.Sides, reason error) {
		if !sides.Equal(spec.Sides) {
			spec.Sides = sides
			reduced = reason
		}
	}
	if c.coverage != Complete {
		reduce(partial.Defer(spec.Sides, c.active, c.coverage == Stale), errDeferred)
	}
	if c.unreadable != "" {
		reduce(partial.Freeze(spec.Sides, c.active, c.only), fmt.Errorf("%w: %s", errUnreadable, c.unreadable))
	}
	if c.overLimit != nil && partial.Entries(spec.Sides) > c.limit {
		spec.Sides = partial.Fit(spec.Sides, c.active, c.limit)
		reduced = c.overLimit
	}
	if reduced != nil && !spec.Sides.Egress.Judged() && !spec.Sides.Ingress.Judged() {
		spec.Mode = policy.Learn // nothing remains to enforce
	}
	return spec, reduced
}

// freeze tracks whether a workload still has the rules that it had when the daemon started with an unreadable policy.
type freeze struct {
	mode         policy.Mode
	began, ended bool
}

// update records a reconcile and reports whether the earlier rules are still kept. wanted is false if the workload is
// quarantined or no unreadable policy may select it. That, or a change of mode, ends the freeze permanently.
func (f *freeze) update(wanted bool, mode policy.Mode) (frozen bool) {
	modeChanged := f.began && mode != f.mode
	if !wanted || modeChanged {
		f.ended = true
	}
	f.mode = mode
	f.began = true
	return !f.ended
}
