package release

import (
	"context"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/syncorder"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// This file checks the order within one stage. The tools do not wait there, so a gap is short, and a client that retries
// outlasts it. Argo CD and Helm apply NetworkPolicies, then workloads, then custom kinds. Flux ignores hooks and waves,
// and applies workloads before all policies.

// checkKinds reports a call whose client is applied before the rules of the same stage.
func (t *timeline) checkKinds(d dependency, clients []placed) {
	// The pods of a CronJob do not start when it is applied.
	clients = slices.DeleteFunc(slices.Clone(clients), func(o placed) bool { return o.kind == "CronJob" })
	withoutRelease := t.stateOf(make([]presence, len(t.release.policies)))
	if len(clients) == 0 || withoutRelease.satisfies(d) || !t.after.satisfies(d) {
		return
	}
	server := t.words.End(d.row().Server)

	for _, o := range clients {
		if at, late := t.isLate(argoCD, o, d); late {
			t.unknowns.add(declared.UnknownHook, t.words.Name(d.row().Client)+" → "+t.words.Name(d.row().Server), fmt.Sprintf(
				"its rules are applied after its pods; for Argo CD, annotate their policies with %s: \"%d\", "+
					"and for Flux or Helm, apply them first", syncorder.Wave, at.wave-1))
			return
		}
	}

	// No annotation orders the other tools, and the files do not show whether one of them is used.
	for _, o := range clients {
		if o.hasAny(argoHook, argoWave, helmHook) {
			continue
		}
		reason := "Flux applies it before its rules for %s; put the policies into a Kustomization that it names in dependsOn"
		if _, late := t.isLate(helmInstall, o, d); late {
			reason += "; under Helm, apply them first"
		}
		addFinding(&t.report.Order, d.ends.Client.Service, []string{server}, reason)
	}
}

// isLate reports whether a call is denied when an operation applies its client, and allowed at the end of that stage.
func (t *timeline) isLate(operation int, client placed, d dependency) (stage, bool) {
	for _, at := range operations[operation].runs(client) {
		presences := t.presences(operation, func(s schedule) presence { return s.at(at) })
		for i, s := range t.schedules[operation] {
			if t.release.policies[i].Kind != policy.KindNetworkPolicy {
				s.events = slices.DeleteFunc(slices.Clone(s.events), func(e event) bool { return e.at == at })
				presences[i] = s.at(at)
			}
		}
		if !t.stateOf(presences).satisfies(d) && t.satisfied(moment{operation, at}, d) {
			return at, true
		}
	}
	return stage{}, false
}

// InKubernetes reports whether the files have workloads or routes of Kubernetes, as opposed to a Compose project.
func (m *Manifests) InKubernetes() bool { return m.Deploys() && len(m.projects) == 0 }

// Gaps returns the gaps that the deployment tools leave between the policies of the files and those of a world. If only is
// set, the files replace all of those.
func (m *Manifests) Gaps(w *World, only bool) ([]syncorder.Gap, error) {
	policies, err := m.parsePolicies()
	if err != nil {
		return nil, err
	}
	before, err := newState(w.current())
	if err != nil {
		return nil, err
	}
	files, err := before.withPolicies(policies)
	if err != nil {
		return nil, err
	}
	if only {
		return syncorder.Gaps(before.view, before.all, files.all), nil
	}
	return syncorder.GapsOfFiles(before.view, before.all, files.all)
}

// PoliciesOfDaemon returns a world that is enough for [Manifests.Gaps].
func PoliciesOfDaemon(ctx context.Context, c *api.Client) (*World, error) {
	w := newWorld()
	if err := w.loadPolicies(ctx, c); err != nil {
		return nil, err
	}
	if err := w.loadWorkloads(ctx, c); err != nil && !api.HasCode(err, api.Denied) { // stand-ins take their place
		return nil, err
	}
	return w, nil
}
