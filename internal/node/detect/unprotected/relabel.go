package unprotected

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/naming"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A label is selected by the policies of its service and by those of the peers. Restoring it repairs all of them in one step,
// while new policies would have to be learned and tried first.

// labelPatch has the labels to be set. A nil value removes one, as in a JSON merge patch.
type labelPatch map[string]*string

func (p labelPatch) applyTo(current identity.Labels) identity.Labels {
	out := identity.Labels{}
	maps.Copy(out, current)
	for key, value := range p {
		delete(out, key)
		if value != nil {
			out[key] = *value
		}
	}
	return out
}

// relabeler advises on the findings of one alert.
type relabeler struct {
	*Watcher
	state *state.State
}

// advise returns the commands that restore the labels of a service. It returns nil unless they restore all of its policies.
// needsMode reports whether the service may still lack its mode afterwards.
func (l relabeler) advise(ctx context.Context, f finding) (list []advice.Advice, needsMode bool) {
	r := l.records[f.subject]
	if len(r.Labels) == 0 || r.Untried {
		return nil, false
	}

	for _, x := range l.state.View.In(f.Namespace) {
		isMember := x.Service == f.Service && l.counts(l.state, x)
		if !isMember || r.lostBy(l.state, f.subject, x) == 0 {
			continue
		}
		if l.state.QuarantineOf(x) != nil { // its user may have followed the advice to take it out of its Services
			return nil, false
		}
		if l.env.Index.IsStray(x) { // it may never have had the labels, and would get the service's calls and permissions
			return nil, false
		}

		patch, restored := l.patchFor(r, x), *x
		restored.Labels = patch.applyTo(x.Labels)
		after := protectionOf(l.state, f.subject, &restored)
		needsMode = needsMode || after.mode != policy.Enforce
		if !l.lacksPolicy(r, x) && after.mode != policy.Enforce { // it lacks only the mode, which no label restores
			continue
		}
		if r.expectedOf(x)&^after.written != 0 || l.needsNewLabels(r, x, restored.Labels) {
			return nil, false
		}
		isOfGroup := func(g group) bool { return g.matches(&restored, r.Selected) }
		if len(r.Groups) > 0 && !slices.ContainsFunc(r.Groups, isOfGroup) { // it would be isolated without the permissions of its group
			return nil, false
		}
		line := l.command(ctx, r, x, patch)
		if line == "" {
			return nil, false
		}
		list = advice.Merge(list, advice.Advice{Command: line, Purpose: advice.Relabel, Services: []string{f.String()}})
	}
	slices.SortFunc(list, func(a, b advice.Advice) int { return strings.Compare(a.Command, b.Command) })
	return list, needsMode
}

// lacksPolicy reports whether a pod lacks a recorded part, or a recorded policy that would select it with the recorded labels.
func (l relabeler) lacksPolicy(r record, x *identity.Workload) bool {
	set, restored := l.state.Policies.Set, *x
	if len(r.groupsOf(x)) == 0 {
		restored.Labels = identity.Labels(labels.Merge(labels.Set(x.Labels), labels.Set(r.Labels)))
	}
	return r.expectedOf(x)&^partsBy(set, x) != 0 || slices.ContainsFunc(set.Applying(&restored), func(p *policy.Policy) bool {
		return slices.Contains(r.Policies, p.Key().String()) && !slices.Contains(set.Applying(x), p)
	})
}

// wouldBlock reports whether enforcement would restrict a pod that was not enforced before, or one that lacks a policy, and so
// its permissions. Waiting for a rollout would not prevent that, because a GitOps controller can revert the labels first.
func (l relabeler) wouldBlock(f finding) bool {
	r := l.records[f.subject]
	return f.quarantine == "" && f.now.mode != policy.Enforce && slices.ContainsFunc(f.workloads, func(x *identity.Workload) bool {
		return partsBy(l.state.Policies.Set, x) != 0 && (r.expectedOf(x) == 0 || l.lacksPolicy(r, x))
	})
}

// patchFor restores the labels that any policy selects, except those that pods get individually. It removes a label only if a
// recorded policy rejects it and accepts its absence, because the record also lacks derived labels.
func (l relabeler) patchFor(r record, x *identity.Workload) labelPatch {
	patch := labelPatch{}
	if len(r.groupsOf(x)) > 0 { // the recorded labels may be those of another group
		return patch
	}
	for _, p := range l.state.Policies.Set.Policies() {
		if slices.Contains(r.Policies, p.Key().String()) {
			for _, term := range termsOf(&p.Spec.PodSelector) {
				_, had := r.Labels[term.Key()]
				if !had && !term.Matches(labels.Set(x.Labels)) && term.Matches(labels.Set{}) {
					patch[term.Key()] = nil
				}
			}
		}
		for _, term := range termsOf(podSelectors(p, x.Namespace)...) {
			was, had := r.Labels[term.Key()]
			is, has := x.Labels[term.Key()]
			isKept := has && is == was
			if had && !isKept {
				patch[term.Key()] = &was
			}
		}
	}
	maps.DeleteFunc(patch, func(key string, _ *string) bool { return r.isPerPod(key) })
	return patch
}

// termsOf returns the requirements of the selectors that are valid.
func termsOf(selectors ...*metav1.LabelSelector) (list labels.Requirements) {
	for _, s := range selectors {
		if selector, err := metav1.LabelSelectorAsSelector(s); err == nil {
			terms, _ := selector.Requirements()
			list = append(list, terms...)
		}
	}
	return list
}

// podSelectors returns those of a policy that may select pods in a namespace.
func podSelectors(p *policy.Policy, namespace string) (list []*metav1.LabelSelector) {
	mayApply := p.Namespace == "" || p.Namespace == namespace
	if mayApply {
		list = append(list, &p.Spec.PodSelector)
	}
	for _, rule := range slices.Concat(p.Spec.Ingress, p.Spec.Egress) {
		for _, peer := range rule.Peers {
			if peer.PodSelector != nil && (mayApply || peer.NamespaceSelector != nil) {
				list = append(list, peer.PodSelector)
			}
		}
	}
	return list
}

// needsNewLabels reports whether a Service, or a policy that is newer than the record, would stop selecting a pod. Its calls
// could then fail.
func (l relabeler) needsNewLabels(r record, x *identity.Workload, restored identity.Labels) bool {
	drops := func(s *metav1.LabelSelector) bool { return selects(s, x.Labels) && !selects(s, restored) }
	for _, entry := range l.state.Policies.ByRef {
		if entry.Applied.After(r.Since) && slices.ContainsFunc(podSelectors(&entry.Policy, x.Namespace), drops) {
			return true
		}
	}
	return slices.ContainsFunc(l.state.View.Services, func(s identity.KubeService) bool {
		return s.Namespace == x.Namespace && drops(&metav1.LabelSelector{MatchLabels: s.Selector})
	})
}

func selects(s *metav1.LabelSelector, set identity.Labels) bool {
	selector, err := metav1.LabelSelectorAsSelector(s)
	return err == nil && selector.Matches(labels.Set(set))
}

// command returns the line that patches the labels of a pod where they come from, or "" if none would work.
func (l relabeler) command(ctx context.Context, r record, x *identity.Workload, patch labelPatch) string {
	kubectl := "kubectl -n " + quote.Shell(x.Namespace)
	if x.Ownership == identity.ByOwner || naming.HasControllerLabels(x.Labels) {
		c, found := l.controllerOf(ctx, l.state, x)
		template := patch.applyTo(c.Labels)
		switch {
		case !found:
			return ""
		case !selects(&c.Selector, x.Labels): // no template reaches an orphan
			if x.Ownership == identity.ByOwner {
				return ""
			}
		case !selects(&c.Selector, template): // a selector is immutable
			return ""
		case maps.Equal(template, c.Labels): // only the pod was changed
		case c.Rolls && r.knows(c):
			text, _ := json.Marshal(patch) // it has only strings
			body := fmt.Sprintf(`{"spec":{"template":{"metadata":{"labels":%s}}}}`, text)
			return fmt.Sprintf("%s patch %s %s --type=merge -p %s", kubectl, c.Kind, quote.Shell(c.Name), quote.Shell(body))
		default:
			return ""
		}
	}

	words := []string{kubectl, "label pod", quote.Shell(x.Name), "--overwrite"}
	for _, key := range slices.Sorted(maps.Keys(patch)) {
		word := key + "-"
		if patch[key] != nil {
			word = key + "=" + *patch[key]
		}
		words = append(words, quote.Shell(word))
	}
	return strings.Join(words, " ")
}
