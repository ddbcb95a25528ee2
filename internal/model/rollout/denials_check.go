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

// advised is a row or a blocker: its remedies, and the reason beside them.
type advised struct {
	*Remedies
	reason *string
}

func advisedIn(blockers []Blocker) (out []advised) {
	for i := range blockers {
		out = append(out, advised{&blockers[i].Remedies, &blockers[i].Reason})
	}
	return out
}

// denial returns the index and the call of the advice to deny, or -1.
func (x advised) denial() (int, api.Connection) {
	i := slices.IndexFunc(x.Advice, func(a advice.Advice) bool { return a.Purpose == advice.Deny })
	if i < 0 {
		return i, api.Connection{}
	}
	c := x.Advice[i].Calls[0]
	return i, api.Connection{Client: c.Client, Server: c.Server, Protocol: c.Protocol, Port: c.Port}
}

// checkDenials checks the denials that the blockers and rows of the report advise. Of the rows that are not shown, which a
// scan can make many, it checks only the calls to names. Policy denies the others already, so no obstacle is left.
func (r *Run) checkDenials(ctx context.Context) {
	var list []advised
	for _, s := range r.Report.Services {
		list = append(list, slices.Concat(advisedIn(s.Blockers), advisedIn(s.Narrowing))...)
	}
	shown := FirstDenials(r.Report.Denials)
	for i := range r.Report.Denials {
		d := &r.Report.Denials[i]
		if slices.Contains(d.Names, d.Server) || slices.ContainsFunc(shown, func(o Denial) bool { return SameEdge(o.Edge, d.Edge) }) {
			list = append(list, advised{&d.Remedies, &d.Reason})
		}
	}
	r.checkAdvised(ctx, list)
}

// checkAdvised tries the denials in a list, and adds a remark about each to its reason. A denial that would fail is replaced
// by a refusal in the review, which needs no rule and also ends the wait for a decision.
func (r *Run) checkAdvised(ctx context.Context, list []advised) {
	var calls []api.Connection
	for _, x := range list {
		if i, c := x.denial(); i >= 0 && !slices.Contains(calls, c) {
			calls = append(calls, c)
		}
	}
	refused, recorded := patch.TryDenials(ctx, r.requestPatch, calls)

	effects := map[api.Connection]string{}
	for _, c := range calls {
		if !slices.Contains(refused, c) {
			effects[c] = r.sideEffects(ctx, edgeOf(c))
		}
	}
	for _, x := range list {
		i, c := x.denial()
		if !slices.Contains(refused, c) {
			*x.reason += effects[c]
			continue
		}
		*x.reason += "; " + advice.Undeniable
		var instead Remedies
		if slices.Contains(recorded, c) && !r.Facts.isRefused(edgeOf(c)) {
			*x.reason += ", but a refusal keeps it out of generated policies"
			instead = remedies(r.refuse(edgeOf(c)))
		}
		x.Commands = slices.Concat(x.Commands[:i], instead.Commands, x.Commands[i+1:])
		x.Advice = slices.Concat(x.Advice[:i], instead.Advice, x.Advice[i+1:])
	}
}

// Rejecting returns the commands that reject some calls, for advice in a sentence. Like a checked remedy, each is a denial or
// else a refusal in the review. It is the zero value if neither would work.
func (r *Run) Rejecting(ctx context.Context, calls ...api.Connection) []Suggestion {
	refused, recorded := patch.TryDenials(ctx, r.requestPatch, calls)
	out := make([]Suggestion, len(calls))
	for i, c := range calls {
		if e := edgeOf(c); !slices.Contains(refused, c) {
			out[i] = r.deny(e)
		} else if slices.Contains(recorded, c) && !r.Facts.isRefused(e) && r.Facts.isInReview(e) {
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

// isRefused reports whether the review has a refusal of a call.
func (f *Facts) isRefused(e api.Edge) bool {
	return slices.ContainsFunc(slices.Concat(f.Review.Held, f.Review.Alerted, f.Review.Denied), func(h api.HeldEdge) bool {
		return h.Decided != nil && h.State != StateAccepted && SameEdge(byName(h).Edge, e)
	})
}

// requestPatch is a [patch.Requester] for the active policies or the output directory.
func (r *Run) requestPatch(ctx context.Context, intent api.PatchRequest) (api.Patch, error) {
	return r.Advisor.Patch(ctx, intent, r.Opts.Out)
}

func connectionOf(e api.Edge) api.Connection {
	return api.Connection{Client: e.Client, Server: e.Server, Protocol: e.Protocol, Port: e.Port}
}

func edgeOf(c api.Connection) api.Edge {
	return api.Edge{Client: c.Client, Server: c.Server, Protocol: c.Protocol, Port: c.Port}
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
