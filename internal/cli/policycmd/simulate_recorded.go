package policycmd

import (
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/offline"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/flowfile"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/syncorder"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// simulateRecorded previews the files with the traffic that is recorded in another file.
func (a *app) simulateRecorded(ctx context.Context, paths, inForce []string, flows string) (simulation, error) {
	flowsText, err := a.readFlows(flows)
	if err != nil {
		return simulation{}, err
	}
	files, err := a.readNodeState(paths)
	if err != nil {
		return simulation{}, err
	}
	inForceFiles, err := a.readNodeState(inForce)
	if err != nil {
		return simulation{}, err
	}

	recording, err := parseRecording(flows, flowsText)
	if err != nil {
		return simulation{}, err
	}
	input, err := a.parseForEvaluation(files)
	if err != nil {
		return simulation{}, err
	}
	active := map[state.PolicyRef]state.Policy{}
	var gaps []syncorder.Gap
	if len(inForce) > 0 {
		base, err := a.parseOffline(inForceFiles)
		if err != nil {
			return simulation{}, err
		}
		addPolicies(active, base.Set)
		if a.isKubernetes(input) {
			if gaps, err = syncorder.GapsOfFiles(input.Cluster.View(), base.Set, input.Set); err != nil {
				return simulation{}, cli.BadInput(err)
			}
		}
	}
	before := &state.State{View: input.Cluster.View(), Modes: state.NewModes(state.Config{Default: policy.Enforce}, nil)}
	now := time.Now()
	if before.Policies, err = state.NewPolicies(active, now); err != nil {
		return simulation{}, cli.BadInput(err)
	}
	plan := change.New(before, now)
	addPolicies(plan.Wanted, input.Set)
	if err := plan.Finish(); err != nil {
		return simulation{}, cli.BadInput(err)
	}
	evidence := evidenceOf(input, recording)
	evidence.PoliciesUnknown = len(inForce) == 0
	preview, report := impact.WithReport(&plan, evidence, api.NamespaceOf(ctx))
	if !evidence.PoliciesUnknown {
		preview.Effect = impact.Permissions(&plan, before.View)
	}
	out := newSimulation(preview, report)
	out.Gaps = gaps
	return out, nil
}

// evidenceOf returns the evidence in a recording and in the manifests of an inventory.
func evidenceOf(input *offline.Input, r *flowfile.Recording) *impact.Evidence {
	view := input.Cluster.View()
	var jobs []identity.Workload
	for i := range input.CronJobs {
		jobs = append(jobs, kube.Workload(&input.CronJobs[i], nil))
	}
	unseen := declared.Unseen(r.Edges, view, declared.References(input.Inventory.Pods, view, nil), jobs)
	ev := &impact.Evidence{
		View:    view,
		Edges:   r.Edges,
		Unseen:  declared.AddAPIServer(unseen, r.Edges, view, nil),
		Resolve: func(e *flow.Edge) simulate.Edge { return flowfile.Resolve(input.Cluster, e) },
	}
	if nodes := (api.Coverage{Missing: r.Missing}).Gaps(); len(nodes) > 0 {
		ev.Gaps = []string{"the recording lacks the recent connections of " + cli.NodeNames(nodes) + ", which did not answer"}
	}
	return ev
}

// addPolicies adds the policies and shadows of a set, replacing those with the same name.
func addPolicies(to map[state.PolicyRef]state.Policy, set *policy.Set) {
	for _, p := range slices.Concat(set.Policies(), set.Shadows()) {
		to[state.PolicyRefOf(p)] = state.Policy{Policy: *p, From: p.Source}
	}
}
