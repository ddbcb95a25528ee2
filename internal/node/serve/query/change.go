package query

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Apply changes policies and modes atomically.
func (q *Service) Apply(ctx context.Context, r api.ApplyRequest) (api.ApplyResult, error) {
	begin := time.Now()
	q.preparePromotion(ctx, r)
	out, writes, err := q.Desired.Apply(ctx, r, q.tokenCheck(r))
	if err == nil && r.Wait != "" {
		awaited := writes
		if r.Do == api.DoLift || slices.Contains(r.Services, desired.AllServices) {
			// A repeated request writes nothing, although other nodes may still lack its mode.
			awaited = slices.Concat(writes, q.Cluster.DefaultMode())
		}
		out.Nodes = q.await(ctx, r.Wait, awaited, begin)
		out.Warnings = append(out.Warnings, q.Cluster.Overwritten(writes)...)
	}
	if err == nil {
		out.Warnings = append(out.Warnings, q.switchWarnings(ctx, r)...)
	}
	return out, err
}

// tokenCheck returns the function that verifies the token of a request under the change lock. The edges are evaluated
// before the lock is taken, and again only if another change came in between.
func (q *Service) tokenCheck(r api.ApplyRequest) func(*desired.Plan) error {
	if r.Token == "" {
		return func(*desired.Plan) error { return nil }
	}
	var token string
	early, err := q.Desired.DryRun(r, "")
	if err == nil {
		token = q.ComparePlan(early).Token
	}
	return func(p *desired.Plan) error {
		if err != nil || p.Before != early.Before || p.ModesBefore != early.ModesBefore || p.Token(nil) != early.Token(nil) {
			token = q.ComparePlan(p).Token
		}
		return change.CheckToken(r.Token, token)
	}
}

// await waits until writes are active on all other nodes, and includes those that cannot receive them in the result.
func (q *Service) await(ctx context.Context, span string, writes []gossip.Record, begin time.Time) []api.NodeForce {
	_, missing := q.Hub.Nodes()
	out := q.Cluster.Await(ctx, span, writes, begin)
	for _, m := range missing {
		if !slices.ContainsFunc(out, func(n api.NodeForce) bool { return n.Node == m.Node }) { // it may have returned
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
	_, err := q.Apply(ctx, api.ApplyRequest{Do: api.DoDelete, Names: []api.PolicyName{{Kind: kind, Namespace: namespace, Name: name}}})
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
	var does api.Preview
	if want.Mode == policy.Enforce.String() || want.Mode == api.ModeDefault { // other modes break nothing, and may be urgent
		if p, err := q.Desired.DryRun(r, ""); err == nil { // Apply reports the error
			p.Result.Warnings = nil // and these
			does = q.previewPlan(ctx, p)
		}
	}
	if want.Token == "" { // the caller has seen no preview
		does.Warnings = slices.Concat(does.Warnings, does.Incomplete, does.Risks)
	}
	result, writes, err := q.Desired.Apply(ctx, r, q.tokenCheck(r))
	if err != nil {
		return api.ServiceMode{}, err
	}
	is := api.ServiceMode{Service: want.Service, Mode: want.Mode, Workloads: result.Workloads}
	for _, n := range q.await(ctx, modeWait, writes, time.Now()) { // so that the protection below includes the change
		if !n.InForce && want.Service == desired.AllServices && len(is.Warnings) < desired.MaxReported {
			is.Warnings = append(is.Warnings, fmt.Sprintf("node %s has not confirmed the mode: %s", n.Node, n.Error))
		}
	}
	if want.Service != desired.AllServices {
		rows, err := q.Modes(ctx)
		if err != nil {
			return is, err
		}
		for _, row := range rows {
			if row.Service == want.Service {
				is = row
			}
		}
	}
	is.Warnings = slices.Concat(result.Warnings, is.Warnings, does.Warnings, q.switchWarnings(ctx, r))
	for _, b := range does.Breaks {
		is.Warnings = append(is.Warnings, fmt.Sprintf("%s was seen and is denied now: %s", apirow.NameOfRow(&b.Edge), b.Reason))
	}
	return is, nil
}
