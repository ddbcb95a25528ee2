package protect

import (
	"context"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

const closeNodeFlag = "--close-node"

// planCloseNode plans allowNode: false. Only a run that asks for it explains why services are left out.
func (r *run) planCloseNode(ctx context.Context, now *rollout.Facts) (plan rollout.Plan, summary string, err error) {
	services, clients := r.OpenToNode(), r.HostNetworkClients()
	if r.Opts.Only == rollout.CloseNode {
		plan, err = r.PlanCloseNode(ctx, now, services)
		plan.Steps = append(r.DiscardNodeShadows(now), plan.Steps...)
		r.NoteUnclosable(&plan)
		return plan, "", err
	}

	words := r.Facts.Words
	if len(services) == 0 || r.Facts.Team || (words.Containers() && len(clients) == 0) {
		return plan, "", nil
	}
	summary = fmt.Sprintf("containers on the host network reach every port of %s", rollout.List(r.env.ShowAll(services)))
	if len(clients) > 0 {
		summary += " (now " + rollout.List(clients) + ")"
	}
	if r.terminal == nil { // planning the step surveys all nodes, which a note does not need
		plan.Remark(nil, terminal.Textf("%s; to restrict that: %s", summary, r.Opts.Scope.Flag(closeNodeFlag).Out(r.Opts.Out)))
		return plan, summary, nil
	}
	plan, err = r.PlanCloseNode(ctx, now, services)
	return rollout.Plan{Steps: plan.Steps}, summary, err
}
