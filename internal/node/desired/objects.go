package desired

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The daemon never writes policies or modes to the Kubernetes API. This file plans such changes for previews.

// PlanObject returns the plan of a change to one object of the Kubernetes API, without applying it. Unlike DryRun it
// does not wait for a change in progress.
func (st *State) PlanObject(edit func(*Plan)) (*Plan, error) {
	p := st.newPlan(CauseApply)
	edit(p)
	return p, p.finish()
}

// PutObject plans the creation or update of a policy in the Kubernetes API. An object is either active or a shadow.
func (p *Plan) PutObject(f policy.Policy) {
	s := store.PolicyRefOf(&f)
	old, exists := p.Before.ByRef[s]
	p.DeleteObject(s.Key)
	switch {
	case exists && old.From != store.SourceKubernetes:
		p.Result.Warnings = append(p.Result.Warnings, Overridden(s, old.From))
	case exists && reflect.DeepEqual(old.Spec, f.Spec): // the API server reformats the text
		p.Wanted[s] = old
		p.Result.Unchanged = append(p.Result.Unchanged, s.String())
	default:
		p.Wanted[s] = Policy{Policy: f, From: store.SourceKubernetes, Applied: p.At}
		p.warn(&f)
	}
	if active := (store.PolicyRef{Key: s.Key}); s.Shadow && p.Before.ByRef[active].From == store.SourceKubernetes {
		p.Result.Warnings = append(p.Result.Warnings, fmt.Sprintf(
			"%s would become a shadow, which ends its enforcement; to keep it enforced, name the shadow %s%s", active, s.Name, policy.ShadowSuffix))
	}
}

// DeleteObject plans the deletion of a policy from the Kubernetes API.
func (p *Plan) DeleteObject(key policy.Key) {
	for _, s := range []store.PolicyRef{{Key: key}, {Key: key, Shadow: true}} {
		if p.Wanted[s].From == store.SourceKubernetes {
			delete(p.Wanted, s)
		}
	}
}

// Promoting returns a copy of a finished plan in which a shadow is also promoted. It is valid only for previews.
func (p *Plan) Promoting(key policy.Key) *Plan {
	next, after := *p, *p.After
	after.Set, next.After = p.After.Promoted(store.PolicyRef{Key: key, Shadow: true}), &after
	return &next
}

// Overridden explains why an object of the Kubernetes API is not active.
func Overridden(s store.PolicyRef, by string) string {
	return fmt.Sprintf("%s is not active: %s defines another policy with that name; remove it there", s, SourceName(by))
}

// planObjects plans the files of a request as objects of the Kubernetes API.
func (p *Plan) planObjects(r *api.ApplyRequest) {
	for _, n := range r.Names {
		p.DeleteObject(policy.Key{Kind: n.Kind, Namespace: n.Namespace, Name: n.Name})
	}
	if r.Prune {
		for s := range p.Before.ByRef {
			p.DeleteObject(s.Key)
		}
	}
	for _, f := range p.fresh {
		p.PutObject(f)
	}
}

// planModeLabels adds proposed labels and annotations to those that their Namespaces have.
func (st *State) planModeLabels(p *Plan, labels []api.ModeLabel) error {
	proposed := map[string]map[string]string{}
	for _, l := range labels {
		if _, err := policy.ParseMode(l.Mode); l.Namespace == "" || err != nil && l.Mode != "" {
			return api.Errorf(api.BadRequest, "mode label %q of namespace %q: want a namespace, and learn, alert, enforce or nothing", l.Mode, l.Namespace)
		}
		values := proposed[l.Namespace]
		if values == nil {
			values = map[string]string{}
			for service, mode := range p.Modes.Labels[l.Namespace] {
				values[service] = mode.String()
			}
			proposed[l.Namespace] = values
		}
		if values[l.Service] = l.Mode; l.Mode == "" {
			delete(values, l.Service)
		}
	}
	for namespace, values := range proposed {
		st.ProposeModeLabels(p, namespace, values)
	}
	return nil
}

// ProposeModeLabels is SetModeLabels for a preview. It adds warnings about values that would have no effect.
func (st *State) ProposeModeLabels(p *Plan, namespace string, values map[string]string) {
	if err := st.SetModeLabels(p, namespace, values); err != nil {
		p.Result.Warnings = append(p.Result.Warnings, err.Error())
	}
	if slices.Contains(p.Relabeled, namespace) {
		p.Result.Warnings = append(p.Result.Warnings, p.Modes.OverridesIn(namespace)...)
	}
}
