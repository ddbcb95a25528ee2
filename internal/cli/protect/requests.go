package protect

import (
	"context"
	"errors"
	"net/url"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// advisor asks the daemon for proposals and previews.
type advisor struct{ env *cli.Env }

func (a advisor) Propose(ctx context.Context, request api.ProposalRequest) (api.Proposal, error) {
	return a.env.RawClient().Propose(ctx, request)
}

func (a advisor) Preview(ctx context.Context, request api.ApplyRequest) (api.Preview, error) {
	return a.env.Preview(ctx, request)
}

func (a advisor) Exposure(ctx context.Context, request api.ExposureRequest) (api.Exposure, error) {
	return a.env.RawClient().Exposure(ctx, request)
}

func (a advisor) Patch(ctx context.Context, intent api.PatchRequest, dir string) (p api.Patch, err error) {
	if intent.Folder, err = a.env.Folder(dir); err != nil {
		return p, err
	}
	if p, err = a.env.Patch(ctx, intent); len(intent.Reworks) > 0 && api.HasCode(err, api.BadRequest) {
		// An empty rework is invalid only for a daemon that does not know the field.
		if _, probe := a.env.Patch(ctx, api.PatchRequest{Reworks: []api.Rework{{}}}); api.HasCode(probe, api.BadRequest) {
			err = errors.New("the daemon is older than this program and cannot write this step; upgrade it")
		}
	}
	return p, err
}

// planPruning plans the pruning with the namespaces of the cluster.
func (r *run) planPruning(ctx context.Context, now *rollout.Facts) (rollout.Plan, string, error) {
	var unknown rollout.Plan
	missing := map[string]bool{}
	plan, summary, err := r.PlanPruning(ctx, now, func(namespace string) bool {
		if _, known := missing[namespace]; known || r.env.Kube == nil {
			return missing[namespace]
		}
		err := r.env.Kube.Get(ctx, "/api/v1/namespaces/"+url.PathEscape(namespace), &corev1.Namespace{})
		missing[namespace] = api.HasCode(err, api.NotFound)
		if err != nil && !missing[namespace] && slices.Contains(r.Opts.Requested, rollout.Prune) {
			unknown.Waitf("", "it is unknown whether namespace %s exists, so its rules stay: %s", quote.Text(namespace), quote.Text(err.Error()))
		}
		return missing[namespace]
	})
	plan.Add(unknown)
	return plan, summary, err
}
