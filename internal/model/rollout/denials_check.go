package rollout

import (
	"context"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// denialCheck is the result of trying the denial of a call.
type denialCheck struct {
	fails     bool   // "deny" would report an obstacle
	refusable bool   // the review has the call, and no refusal of it
	remark    string // for the reason beside the advice
}

// denialChecks has the results so far, because each is a request to the daemon.
type denialChecks map[advice.Call]denialCheck

// checkDenials checks the denials that the blockers and rows of the report advise, the most prominent first. Of the rows that
// are not shown, which a scan can make many, it checks only the calls to names. Policy denies the others already, so no
// obstacle is left.
func (r *Run) checkDenials(ctx context.Context) {
	checked := denialChecks{}
	for _, s := range r.Report.Services {
		for _, list := range [][]Blocker{s.Blockers, s.Narrowing} {
			for i := range list {
				list[i].Reason += r.checkDenial(ctx, checked, &list[i].Remedies)
			}
		}
	}

	var hidden []*Denial
	shown := FirstDenials(r.Report.Denials)
	for i := range r.Report.Denials {
		switch d := &r.Report.Denials[i]; {
		case slices.ContainsFunc(shown, func(o Denial) bool { return SameEdge(o.Edge, d.Edge) }):
			d.Reason += r.checkDenial(ctx, checked, &d.Remedies)
		case slices.Contains(d.Names, d.Server):
			hidden = append(hidden, d)
		}
	}
	for _, d := range hidden {
		d.Reason += r.checkDenial(ctx, checked, &d.Remedies)
	}
}

// checkDenial tries the denial among some remedies, if there is one, and returns a remark about it. A denial that would fail
// is replaced by a refusal in the review, which needs no rule and also ends the wait for a decision.
func (r *Run) checkDenial(ctx context.Context, checked denialChecks, x *Remedies) string {
	i := slices.IndexFunc(x.Advice, func(a advice.Advice) bool { return a.Purpose == advice.Deny })
	if i < 0 {
		return ""
	}
	call := x.Advice[i].Calls[0]
	e := api.Edge{Client: call.Client, Server: call.Server, Protocol: call.Protocol, Port: call.Port}
	result, done := checked[call]
	if !done {
		if len(checked) < patch.MaxTriedDenials {
			result = r.tryDenial(ctx, e)
		}
		if !result.fails {
			result.remark = r.sideEffects(ctx, e)
		}
		checked[call] = result
	}

	if result.fails {
		var instead Remedies
		if result.refusable {
			instead = remedies(r.refuse(e))
		}
		x.Commands = slices.Concat(x.Commands[:i], instead.Commands, x.Commands[i+1:])
		x.Advice = slices.Concat(x.Advice[:i], instead.Advice, x.Advice[i+1:])
	}
	return result.remark
}

// Rejecting returns the commands that reject some calls, for advice in a sentence. Like a checked remedy, each is a denial or
// else a refusal in the review. It is the zero value if neither would work.
func (r *Run) Rejecting(ctx context.Context, calls ...api.Connection) []Suggestion {
	out := make([]Suggestion, len(calls))
	for i, c := range calls {
		e := api.Edge{Client: c.Client, Server: c.Server, Protocol: c.Protocol, Port: c.Port}
		var result denialCheck
		if i < patch.MaxTriedDenials {
			result = r.tryDenial(ctx, e)
		}
		if !result.fails {
			out[i] = r.deny(e)
		} else if result.refusable && r.Facts.isInReview(e) {
			out[i] = r.refuse(e)
		}
	}
	return out
}

// isInReview reports whether the review lists a call. "review refuse" does not find one that was only learned.
func (f *Facts) isInReview(e api.Edge) bool {
	isUnseen := slices.ContainsFunc(f.Review.Unseen, func(d api.Dependency) bool {
		return SameEdge(api.Edge{Client: d.Client, Server: d.Server, Protocol: d.Protocol, Port: d.Port}, e)
	})
	return isUnseen || slices.ContainsFunc(slices.Concat(f.Review.Held, f.Review.Alerted, f.Review.Denied), func(h api.HeldEdge) bool {
		return SameEdge(byName(h).Edge, e)
	})
}

// tryDenial checks whether "deny" would work for a call and, if not, whether a refusal would.
func (r *Run) tryDenial(ctx context.Context, e api.Edge) denialCheck {
	p, refused := patch.TryDenial(ctx, r.requestPatch, patch.About(connectionOf(e)))
	if !refused {
		return denialCheck{}
	}

	review := r.Facts.Review
	isRefused := slices.ContainsFunc(slices.Concat(review.Held, review.Alerted, review.Denied), func(h api.HeldEdge) bool {
		return h.Decided != nil && h.State != StateAccepted && SameEdge(byName(h).Edge, e)
	})
	result := denialCheck{fails: true, remark: "; " + patch.Undeniable}
	if result.refusable = !isRefused && slices.Contains(p.Edges, connectionOf(e)); result.refusable {
		result.remark += ", but a refusal keeps it out of generated policies"
	}
	return result
}

// requestPatch is a [patch.Requester] for the active policies or the output directory.
func (r *Run) requestPatch(ctx context.Context, intent api.PatchRequest) (api.Patch, error) {
	return r.Advisor.Patch(ctx, intent, r.Opts.Out)
}

func connectionOf(e api.Edge) api.Connection {
	return api.Connection{Client: e.Client, Server: e.Server, Protocol: e.Protocol, Port: e.Port}
}

// sideEffects describes the other observed calls that the denial of one would stop, or returns "". An address may have
// several names, and the world has every address.
func (r *Run) sideEffects(ctx context.Context, e api.Edge) string {
	// Each preview surveys all nodes, so it is made only if another call can be affected.
	_, notAnAddress := netip.ParseAddr(e.Server)
	mayOverlap := func(o api.Edge) bool {
		overlaps := (e.Server == policy.NetworkWorld && o.Server != e.Server) || (notAnAddress == nil && len(o.Names) > 0)
		return overlaps && o.Client == e.Client && o.Protocol == e.Protocol && o.Port == e.Port
	}
	if !slices.ContainsFunc(r.Facts.Graph.Edges, mayOverlap) {
		return ""
	}

	denial, err := r.Advisor.Patch(ctx, api.PatchRequest{Deny: true, Calls: []api.Call{{Connection: connectionOf(e)}}}, "")
	var p api.Preview
	if len(denial.Edits) > 0 {
		p, err = r.Advisor.Preview(ctx, api.ApplyRequest{Edits: denial.Edits})
	}
	if err != nil {
		return "; denying it may break other calls, so try that with --dry-run"
	}

	var others []string
	for _, c := range impact.OfKind(impact.Consequences(p), breaks) {
		if apirow.CallOf(*c.Call) != apirow.CallOf(e) {
			others = append(others, r.Facts.edgeText(*c.Call))
		}
	}
	if len(others) == 0 {
		return ""
	}
	return "; denying it also breaks " + List(others)
}
