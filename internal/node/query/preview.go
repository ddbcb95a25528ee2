package query

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/node/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/lint"
)

// Preview reports the effect of a request on the learned edges. It changes nothing.
func (q *Service) Preview(ctx context.Context, r api.ApplyRequest) (api.Preview, error) {
	q.preparePromotion(ctx, r)
	p, err := q.desired.DryRun(r)
	if err != nil {
		return api.Preview{}, err
	}
	var ev *observe.Evidence
	if canDeny(p, q.index.View()) {
		ev = q.observer.Evidence(ctx)
	}
	out := q.ComparePlan(p)
	if ev != nil {
		out.Incomplete, out.Risks, out.Enforced = ev.Gaps, risks(p, ev), enforces(p, ev.View)
	}
	out.Token = previewToken(p, &out)
	out.Created, out.Changed, out.Removed, out.Modes = p.Result.Created, p.Result.Changed, p.Result.Removed, p.Result.Modes
	open, enforced := q.desired.Unisolated(p)
	out.Opened, out.Warnings = enforced, slices.Concat(open, q.lint(p), q.whyNotReady(ev, r, p))
	return out, nil
}

// previewToken is a hash of what a plan changes and of the seen edges that it would break. Those that it would open are
// left out: under an attack there are new ones all the time, and a rollback must be possible then.
func previewToken(p *desired.Plan, shown *api.Preview) string {
	var does struct {
		Changes []store.PolicyChange
		Modes   []store.ModeChange
		Breaks  []string
	}
	if g := p.Change.Generation; g != nil {
		does.Changes, does.Modes = g.Changes, g.Modes
	}
	for _, r := range shown.Breaks {
		does.Breaks = append(does.Breaks, apirow.NameOfRow(&r.Edge))
	}
	slices.Sort(does.Breaks)
	text, err := json.Marshal(does)
	if err != nil {
		panic(err) // texts and numbers
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:16])
}

// checkToken refuses a plan that no longer does what its preview showed.
func checkToken(p *desired.Plan, token string, shown *api.Preview) error {
	if token == "" || token == previewToken(p, shown) {
		return nil
	}
	return api.Errorf(api.Conflict, "the preview is out of date because of another change or a new connection; nothing was changed; preview it again")
}

// lint returns the warnings of a plan and the lint findings for its policies. Notes are omitted, except for ports
// opened to all clients.
func (q *Service) lint(p *desired.Plan) []string {
	if len(p.Wanted) > desired.MaxLinted || len(p.Diff) == 0 {
		return p.Result.Warnings
	}
	touched := map[string]bool{}
	for _, x := range p.Diff {
		touched[x.Key.String()] = touched[x.Key.String()] || x.After != nil
	}
	out := slices.Clone(p.Result.Warnings)
	for _, f := range lint.Check(p.After.Full, q.index.View(), lint.Options{Now: p.At, Strict: true}) {
		if f.Check == "unknown-address-group" || p.Cause == desired.CauseApply && (f.Check == "host-bits" || f.Check == "expired") {
			continue // among the plan's own
		}
		public := f.Check == "open-to-everybody" && strings.HasPrefix(f.Path, "spec.ingress") // may be a "- " too many
		if touched[f.Policy] && (f.Severity != lint.Note || public) && len(out) < desired.MaxWarnings {
			out = append(out, strings.Replace(f.String(), ": "+f.Severity.String()+": ", ": ", 1)) // it is told as a warning
		}
	}
	return out
}

// ComparePlan evaluates the learned edges before and after a plan.
func (q *Service) ComparePlan(p *desired.Plan) api.Preview {
	view := q.observer.ClusterView()
	now, next := desired.World(view, p.Before.Set, p.ModesBefore), desired.World(view, p.After.Set, p.Modes)
	touched := map[policy.Key]bool{}
	for _, x := range p.Diff {
		touched[x.Key] = touched[x.Key] || !x.Shadow && x.After != nil
	}
	out := impact.Compare(view, q.observer.Edges(), now, next, touched)
	out.Breaks = append(out.Breaks, q.droppedFrames(view, p)...)
	return out
}
