package observe

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A decision lasts only as long as what carries it out; otherwise "protect" would repeat a change that the user has
// taken back. Each review therefore compares the policies with those of the previous one, and withdraws the decisions
// that the difference has reversed. Every node does so, whichever tool made the change and wherever it was made.

// revertedChanges has the changes that were reverted since the last review.
type revertedChanges struct {
	mu   sync.Mutex
	list []policyhistory.Identity
}

func (r *revertedChanges) add(list ...policyhistory.Identity) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.list = append(r.list, list...)
}

func (r *revertedChanges) take() (list []policyhistory.Identity) {
	r.mu.Lock()
	defer r.mu.Unlock()
	list, r.list = r.list, nil
	return list
}

// PlanApplied follows a change of policies or modes. It runs under the change lock, so it only schedules the review.
func (ob *Observer) PlanApplied(p *desired.Plan) {
	ob.LockBaselines()
	if len(p.Diff)+len(p.Reverted) > 0 {
		ob.review.reverted.add(p.Reverted...)
		ob.markDirty()
	}
}

// StoreWithdrawals runs the review that a change has scheduled, and stores its result.
func (ob *Observer) StoreWithdrawals() error {
	ob.ReviewNow()
	if stored := ob.storeLearned(); !stored {
		return api.Errorf(api.Internal, "the withdrawal of the review decisions is active but not stored yet; see bulkhead status")
	}
	return nil
}

// NotePolicies records the policies that the daemon had when it last ran, so that the first review notices what was
// reverted in between. Call it before reading policyDir or following the Kubernetes API.
func (ob *Observer) NotePolicies() {
	ob.review.mu.Lock()
	defer ob.review.mu.Unlock()
	ob.review.policies = ob.desired.Snapshot().Policies
}

// objectsReverted is PlanApplied for a change of Kubernetes objects, whose number only the plugin knows.
func (ob *Observer) objectsReverted(ctx context.Context, change uint64) error {
	id := ob.desired.Identify(change)
	if id.ID == "" {
		return api.Errorf(api.NotFound, "change %d is not known", change)
	}
	ob.hooks.Cluster.Survey(ctx) // another daemon may have recorded the decisions a moment ago
	ob.review.reverted.add(id)
	return ob.StoreWithdrawals()
}

// withdraw withdraws the decisions of reverted changes, and those whose rules the policies have lost since previous.
func (ob *Observer) withdraw(previous *desired.Policies, reverted []policyhistory.Identity) {
	for _, change := range reverted {
		ob.setup.WithdrawPrograms(change.ID)
	}

	r := newReversal(ob.desired.Snapshot().At(ob.index.View()).WithoutQuarantines(), previous, reverted)
	var audited []api.AuditChange
	unaccepted := map[flow.Key]bool{}
	for _, e := range ob.AllEdges().Edges() {
		rest := r.remaining(&e)
		if !rest.Modified().After(e.Decision.Modified()) || !ob.recordDecision(e.Key, rest) {
			continue
		}
		unaccepted[e.Key.AnyNode()] = e.Decision.Accepted && !rest.Accepted
		audited = append(audited, api.AuditChange{Name: e.Key.String(), After: cmp.Or(decidedState(rest), "withdrawn")})
	}
	if len(audited) > 0 {
		ob.ForgetAccepted(unaccepted)
		ob.audit.Record(context.Background(), "review", audited...)
		ob.markDirty()
	}
}

// reversal is what has changed between two reviews.
type reversal struct {
	before, after *state.State // without the rules that expire
	previous      *desired.Policies
	reverted      []policyhistory.Identity

	accepting map[string]bool // the namespaces in which a policy with accepted permissions has changed
}

func newReversal(current *state.State, previous *desired.Policies, reverted []policyhistory.Identity) *reversal {
	r := &reversal{after: current.Permanent(), previous: previous, reverted: reverted, accepting: map[string]bool{}}
	r.before = current.With(previous, current.Modes).Permanent()
	for _, x := range state.DiffPolicies(previous.ByRef, current.Policies.ByRef) {
		if x.Before != nil && !x.Shadow && anyAccepted(&x.Before.Policy, reasons.Allowed(&x.Before.Policy)) {
			r.accepting[x.Namespace] = true
		}
	}
	return r
}

// remaining returns the decision that an edge is left with. If that differs, its time is just after that of the edge's
// decision: every node then computes the same, and a later decision of a user wins.
func (r *reversal) remaining(e *flow.Edge) flow.Decision {
	next := e.Decision.Modified().Add(time.Millisecond)
	d, unapplied := r.applied(e, next), e.Decision.Unapplied
	d.Unapplied = unapplied
	if unapplied == nil {
		return d
	}
	if is, known := decideEdge(r.after, e); known && agrees(*unapplied, is.Verdict) {
		d = unapplied.Replacing(e.Decision)
		d.Withdrawn = next
	}
	return d
}

// applied is like remaining, and ignores a decision that is only in files.
func (r *reversal) applied(e *flow.Edge, next time.Time) flow.Decision {
	d := e.Decision
	if d.At.IsZero() && d.Earlier == nil {
		if e.Allowed() && r.lostItsChange(e) {
			d.Withdrawn = ordered.Later(next, e.First)
		}
		return d
	}
	for _, change := range r.reverted {
		d, _ = d.Without(change.ID, next)
	}

	was, known := decideEdge(r.before, e)
	is, _ := decideEdge(r.after, e)
	if !known {
		return d
	}
	for !d.At.IsZero() && reverses(d, was, is) {
		lapsed := d
		d, _ = d.Without(d.Change, next)
		if d.At.IsZero() && d.Earlier == nil {
			d.Earlier = &lapsed
		}
	}

	// A decision that lapsed with its rule applies again when the rule returns, as after the undo of a "deny".
	if d.At.IsZero() && d.Earlier != nil && !d.Earlier.At.IsZero() && reverses(*d.Earlier, is, was) && agrees(*d.Earlier, is.Verdict) {
		d = *d.Earlier
		d.Withdrawn = next
	}
	return d
}

func agrees(d flow.Decision, v policy.Verdict) bool { return d.Accepted == (v == policy.Allow) }

// reverses reports whether policy has stopped carrying out a decision because a rule was added or removed. A decision
// that was made without a change only asks for an Allow rule, so only the loss of that rule ends it.
func reverses(d flow.Decision, was, is policy.Decision) bool {
	atEnd := func(was, is policy.SideDecision) bool {
		if d.Change == "" {
			return d.Accepted && lostRule(was, is)
		}
		return agrees(d, was.Verdict) && !agrees(d, is.Verdict) && (was.Rule != "" || is.Rule != "")
	}
	return !agrees(d, is.Verdict) && (atEnd(was.Egress, is.Egress) || atEnd(was.Ingress, is.Ingress))
}

// lostRule reports whether a rule allowed one end of a call, which is now denied for lack of a rule.
func lostRule(was, is policy.SideDecision) bool {
	return was.Verdict == policy.Allow && was.Rule != "" && is.Verdict != policy.Allow && is.Rule == ""
}

// lostItsChange reports whether an undecided edge passed only under a change that is gone. A change cannot record a
// decision on a call that happens only afterwards, so the time of the change or the reason of its rule stands for one.
func (r *reversal) lostItsChange(e *flow.Edge) bool {
	beganAfter := slices.ContainsFunc(r.reverted, func(c policyhistory.Identity) bool { return !e.First.Before(c.Time) })
	if !beganAfter && !r.accepting[e.Client.Service.Namespace] && !r.accepting[e.Server.Service.Namespace] {
		return false
	}
	is, known := decideEdge(r.after, e)
	if !known || is.Verdict == policy.Allow {
		return false
	}

	was, _ := decideEdge(r.before, e)
	lostAccepted := func(d policy.Direction, was, is policy.SideDecision) bool {
		p := r.previous.ByRef[state.PolicyRef{Key: was.By}].Policy
		rules := p.Rules(d)
		return lostRule(was, is) && was.Index < len(rules) && anyAccepted(&p, reasons.Split(d, rules[was.Index]))
	}
	return beganAfter || lostAccepted(policy.Egress, was.Egress, is.Egress) || lostAccepted(policy.Ingress, was.Ingress, is.Ingress)
}

// anyAccepted reports whether a policy has one of some permissions because a user asked for it.
func anyAccepted(p *policy.Policy, list []reasons.Permission) bool {
	table := reasons.Of(p)
	return slices.ContainsFunc(list, func(x reasons.Permission) bool {
		return table.Permission(x.Direction, x.Peer, x.Port).Basis == api.BasisAccepted
	})
}

// reasonUndone does not name a cause, because an undo, a deleted policy and a new Deny rule all withdraw a decision.
const reasonUndone = "it passed earlier, but the policies no longer allow it"

// holdUndone holds an edge that a withdrawal has left without a decision, while policy denies it. Its traffic would
// otherwise give it a rule in the next generated policy.
func (ob *Observer) holdUndone(holds map[flow.Key]flow.Hold, view *identity.View, e *flow.Edge) {
	hold, held := holds[e.Key]
	if e.Decision.Withdrawn.IsZero() || e.Count() == 0 || (held && hold.Reason != reasonUndone) {
		return
	}
	delete(holds, e.Key)
	if e.Decision.At.IsZero() && ob.isDenied(view, e) {
		holds[e.Key] = flow.Hold{Reason: reasonUndone, OnlyWaived: true}
	}
}
