package change

import (
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// PutObject plans the creation or update of a policy in the Kubernetes API. An object is either active or a shadow.
func (e *Edit) PutObject(f policy.Policy) {
	ref := state.PolicyRefOf(&f)
	old, exists := e.existing[ref]
	policytext.KeepModeIfInvalid(&f, &old.Policy)
	e.DeleteObject(ref.Key)
	switch {
	case exists && old.From != state.SourceKubernetes:
		e.warnf("%s", Overridden(ref, old.From))
	case exists && policytext.SameVersion(&old.Policy, &f):
		e.Wanted[ref] = old
		e.Result.Unchanged = append(e.Result.Unchanged, ref.String())
	default:
		e.put(f, state.SourceKubernetes)
	}
	active := state.PolicyRef{Key: ref.Key}
	if ref.Shadow && e.existing[active].From == state.SourceKubernetes {
		e.warnf("%s would become a shadow, which ends its enforcement; to keep it enforced, name the shadow %s%s",
			active, ref.Name, policy.ShadowSuffix)
	}
}

// DeleteObject plans the deletion of a policy from the Kubernetes API.
func (e *Edit) DeleteObject(key policy.Key) {
	for _, s := range []state.PolicyRef{{Key: key}, {Key: key, Shadow: true}} {
		if e.Wanted[s].From == state.SourceKubernetes {
			delete(e.Wanted, s)
		}
	}
}

// Overridden explains why an object of the Kubernetes API is not active.
func Overridden(s state.PolicyRef, by string) string {
	return fmt.Sprintf("%s is not active: %s defines another policy with that name; remove it there", s, sourceName(by))
}

// ObjectEdits returns the edits that a finished plan makes to objects of the Kubernetes API, each with the object's
// earlier version. An object counts as removed if it exists neither as an active policy nor as a shadow afterward.
func (p *Plan) ObjectEdits() (policies []api.PolicyEdit, modes []api.ModeEdit) {
	for i, x := range p.Diff {
		if i == 0 || p.Diff[i-1].Key != x.Key { // an object that becomes a shadow has two entries
			policies = append(policies, api.PolicyEdit{PolicyName: api.PolicyName(x.Key), Removed: true})
		}
		e := &policies[len(policies)-1]
		if x.After != nil {
			e.Removed = false
		}
		if x.Before != nil {
			e.Before = x.Before.Text
		}
	}
	return policies, p.modeEdits()
}

// modeEdits returns the changed mode labels and annotations, sorted by namespace and service.
func (p *Plan) modeEdits() (out []api.ModeEdit) {
	namespaces := slices.Sorted(slices.Values(p.Relabeled))
	for _, namespace := range slices.Compact(namespaces) {
		before := labelValues(p.ModesBefore, namespace)
		after := labelValues(p.Modes, namespace)
		either := maps.Clone(before)
		maps.Copy(either, after)
		for _, service := range slices.Sorted(maps.Keys(either)) {
			if before[service] != after[service] {
				label := api.ModeLabel{Namespace: namespace, Service: service, Mode: after[service]}
				out = append(out, api.ModeEdit{ModeLabel: label, Before: before[service]})
			}
		}
	}
	return out
}

// effectiveModeEdits returns the edits of those Namespaces in which a mode changes. A preview does not show the others,
// such as all under the emergency switch. It therefore stays valid when the daemon receives an earlier edit of that kind.
func (p *Plan) effectiveModeEdits() (out []api.ModeEdit) {
	if len(p.Relabeled) == 0 {
		return nil
	}
	affected := map[string]bool{}
	for _, e := range state.ModeEffects(p.ModesBefore, p.Modes) {
		affected[e.Subject.Namespace] = true
	}
	for _, e := range p.modeEdits() {
		if affected[e.Namespace] {
			out = append(out, e)
		}
	}
	return out
}
