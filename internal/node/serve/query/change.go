package query

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/alerting"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// reviewer is the [change.Reviewer] of this node.
type reviewer struct {
	*observe.Observer
	*alerting.Manager
}

// Apply changes policies and modes atomically, and records the decisions of the request with that change.
func (q *Service) Apply(ctx context.Context, r api.ApplyRequest) (api.ApplyResult, error) {
	begin := time.Now()
	q.preparePromotion(ctx, r)
	out, writes, err := q.Desired.Apply(ctx, r, q.tokenCheck(r))
	if err != nil {
		return out, err
	}
	if err := change.RecordDecisions(ctx, reviewer{q.Observer, q.Alerting}, &r, &out); err != nil {
		return out, err
	}
	if r.Do == api.DoUndo || r.Do == api.DoRollback {
		if err := q.Observer.StoreWithdrawals(); err != nil {
			out.Warnings = append(out.Warnings, err.Error())
		}
	}

	if r.Wait != "" {
		awaited := writes
		if r.Do == api.DoLift || slices.Contains(r.Services, desired.AllServices) {
			// A repeated request writes nothing, but other nodes may still lack its mode. Therefore also wait for the
			// existing record of the default mode.
			awaited = slices.Concat(writes, q.Cluster.DefaultMode())
		}
		out.Nodes = q.await(ctx, r.Wait, awaited, begin)
		out.Warnings = append(out.Warnings, q.Cluster.Overwritten(writes)...)
	}
	out.Warnings = append(out.Warnings, q.switchWarnings(ctx, r)...)
	return out, nil
}

// ApplyJudged implements [desired.ApplyJudged].
func (q *Service) ApplyJudged(ctx context.Context, c desired.OwnChange) (unintended []api.Consequence, _ error) {
	p, err := q.Desired.PlanOwn(c)
	if err != nil {
		return nil, err
	}
	survey := q.surveyFor(ctx, p)
	admits := func(p *desired.Plan) bool {
		ev := q.Evidence(survey)
		preview := impact.Of(&p.Plan, ev, "")
		unintended = impact.MarkFor(&preview, c.Intent, ev.View)
		return len(unintended) == 0
	}
	if !admits(p) || c.DryRun {
		return unintended, nil
	}

	// The plan is judged again under the lock. A token would not do: it expires with each call of a scan, accepted or not.
	err = q.Desired.ApplyOwn(ctx, c, admits)
	return unintended, err
}

// tokenCheck returns the function that verifies the token of a request under the change lock. The edges are evaluated
// before the lock is taken, and again only if another change came in between.
func (q *Service) tokenCheck(r api.ApplyRequest) func(*desired.Plan) error {
	if r.Token == "" {
		return func(*desired.Plan) error { return nil }
	}
	var token string
	early, earlyErr := q.Desired.DryRun(r, "")
	if earlyErr == nil {
		token = q.ComparePlan(early).Token
	}
	return func(p *desired.Plan) error {
		if earlyErr != nil || !samePlan(p, early) {
			token = q.ComparePlan(p).Token
		}
		return change.CheckToken(r.Token, token)
	}
}

// samePlan reports whether two plans make the same change to the same policies and modes.
func samePlan(a, b *desired.Plan) bool {
	return a.Before == b.Before && a.ModesBefore == b.ModesBefore && a.Token(nil) == b.Token(nil)
}

// await waits until writes are active on all other nodes, and includes those that cannot receive them in the result.
func (q *Service) await(ctx context.Context, span string, writes []gossip.Record, begin time.Time) []api.NodeForce {
	_, missing := q.Hub.Nodes()
	out := q.Cluster.Await(ctx, span, writes, begin)
	for _, m := range missing {
		if !slices.ContainsFunc(out, func(n api.NodeForce) bool { return n.Node == m.Node }) { // Await lists a node that has come back
			out = append(out, api.NodeForce{Node: m.Node, Error: m.Reason})
		}
	}
	slices.SortFunc(out, func(a, b api.NodeForce) int { return strings.Compare(a.Node, b.Node) })
	return out
}

// preparePromotion collects the evidence that a request depends on.
func (q *Service) preparePromotion(ctx context.Context, r api.ApplyRequest) {
	if r.Do == api.DoPromote && !r.Now {
		q.Shadows.PreparePromotion(ctx)
	}
}

// DeletePolicy removes one policy that came by the API.
func (q *Service) DeletePolicy(ctx context.Context, kind, namespace, name string) error {
	names := []api.PolicyName{{Kind: kind, Namespace: namespace, Name: name}}
	_, err := q.Apply(ctx, api.ApplyRequest{Do: api.DoDelete, Names: names})
	return err
}

// modeWait limits how long SetMode waits for other nodes.
const modeWait = "2s"

// SetMode sets the mode of a service, or of all with "*". It returns when the local workloads have applied it.
func (q *Service) SetMode(ctx context.Context, want api.ServiceMode) (api.ServiceMode, error) {
	if _, err := policy.ParseMode(want.Mode); err != nil && want.Mode != api.ModeDefault {
		return api.ServiceMode{}, api.Errorf(api.BadRequest, "%v", err)
	}
	r := api.ApplyRequest{Mode: want.Mode, Services: []string{want.Service}, Token: want.Token}
	preview := q.previewMode(ctx, r)
	words := directory.WordsOf(q.Index.View())
	var unintended []string
	if want.Token == "" { // the caller has seen no preview
		unintended = impact.AlsoWarning(impact.Mark(&preview, r, q.Index.View()), words.End)
		preview.Warnings = slices.Concat(preview.Warnings, preview.Incomplete, preview.Risks)
	}
	result, writes, err := q.Desired.Apply(ctx, r, q.tokenCheck(r))
	if err != nil {
		return api.ServiceMode{}, err
	}
	out := api.ServiceMode{Service: want.Service, Mode: want.Mode, Workloads: result.Workloads}
	nodes := q.await(ctx, modeWait, writes, time.Now()) // so that the protection below includes the change
	if want.Service == desired.AllServices {
		out.Warnings = unconfirmedWarnings(nodes)
	} else {
		out.Workloads = 0 // unless the service has a row
		rows, err := q.Modes(ctx)
		if err != nil {
			return out, err
		}
		for _, row := range rows {
			if row.Service == want.Service {
				out = row
			}
		}
	}
	out.Warnings = slices.Concat(unintended, result.Warnings, out.Warnings, preview.Warnings, q.switchWarnings(ctx, r))
	for _, b := range preview.Breaks {
		b.Client, b.Server = words.End(b.Client), words.End(b.Server)
		out.Warnings = append(out.Warnings, fmt.Sprintf("%s was seen and is denied now: %s", apirow.NameOfRow(&b.Edge), b.Reason))
	}
	return out, nil
}

// previewMode previews a change of mode, without the errors and warnings that applying it reports.
func (q *Service) previewMode(ctx context.Context, r api.ApplyRequest) api.Preview {
	if desired.IsSwitch(r) {
		return api.Preview{}
	}
	p, err := q.Desired.DryRun(r, "")
	if err != nil {
		return api.Preview{}
	}
	if r.Mode != policy.Enforce.String() && r.Mode != api.ModeDefault {
		return impact.OfModes(&p.Plan) // other modes block nothing, and the edges would delay an urgent change
	}
	p.Result.Warnings = nil
	return q.previewPlan(ctx, p)
}

// unconfirmedWarnings names the nodes that have not confirmed a mode.
func unconfirmedWarnings(nodes []api.NodeForce) (out []string) {
	for _, n := range nodes {
		if !n.InForce && len(out) < desired.MaxReported {
			out = append(out, fmt.Sprintf("node %s has not confirmed the mode: %s", n.Node, n.Error))
		}
	}
	return out
}
