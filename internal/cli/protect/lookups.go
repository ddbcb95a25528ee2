package protect

import (
	"cmp"
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// lookupStep plans the restriction of DNS lookups. Only a run that asks for it explains why services are left out.
func (r *run) lookupStep(ctx context.Context, policies []rollout.ActivePolicy) (*rollout.Step, string, error) {
	asked := r.Opts.Only == rollout.RestrictLookups
	seen, err := r.env.RawClient().Lookups(ctx)
	if err != nil && !asked {
		return nil, "", nil // an older daemon, or a role without access to it, must not fail the other steps
	}
	modes, modesErr := r.client.Modes(ctx)
	if err := cmp.Or(err, modesErr); err != nil {
		return nil, "", err
	}

	step, waiting, err := r.LookupStep(&rollout.Facts{Modes: modes, Policies: policies}, seen)
	if asked {
		r.Report.Notes = append(r.Report.Notes, waiting...)
	}
	if step == nil {
		return nil, "", err
	}
	return step, "DNS stays open for " + rollout.List(step.Services) + ", so data can leave in the names of lookups", nil
}

// printOpenDNS qualifies a step that calls the egress of a service closed.
func (r *run) printOpenDNS(step *rollout.Step) {
	closesEgress := func(x api.ProposedRule) bool {
		return x.Basis == api.BasisClosed && x.Direction == policy.Egress.String()
	}
	if slices.ContainsFunc(step.Rules, closesEgress) {
		r.printf("  DNS stays open with closed egress, until the step --lookups restricts it.\n")
	}
}
