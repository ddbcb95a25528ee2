package policytext

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ErrConflict reports that two changes of a policy cannot be combined.
var ErrConflict = errors.New("the changes conflict")

// SeparateAnnotation marks a policy that Bulkhead added for rules that no policy of their service could take.
const SeparateAnnotation = "bulkhead.dev/separate"

// RefusedLookupsAnnotation lists the patterns whose lookup a user has denied, so that they await no further decision.
const RefusedLookupsAnnotation = "bulkhead.dev/refused-lookups"

// Carry applies the change between two versions of a policy to a third one. An empty text means that the policy does not
// exist. Rules are merged by their [Parts], so edits of different permissions never conflict.
func Carry(before, after, onto string) (string, error) {
	if onto == before {
		return after, nil
	}

	var versions [3]*policy.Policy
	for i, text := range []string{before, after, onto} {
		var err error
		if versions[i], err = Parse(text); err != nil {
			return "", err
		}
	}
	base, changed, current := versions[0], versions[1], versions[2]

	// A promotion changes no rule.
	lacksMode := !slices.Contains(versions[:], nil) && base.Shadow != changed.Shadow && current.Shadow != changed.Shadow
	switch {
	case SameVersion(current, changed) && !lacksMode:
		return onto, nil
	case changed == nil && SameVersion(withoutRefusals(current), withoutRefusals(base)):
		return "", nil
	}

	// For a policy that isolates nothing, not existing is the same as having no rules.
	if slices.Contains(versions[:], nil) {
		blank := *cmp.Or(versions[:]...)
		SetRules(&blank, policy.Ingress, nil)
		SetRules(&blank, policy.Egress, nil)
		if !Pointless(&blank) {
			return "", fmt.Errorf("%s: %w: one of them creates or deletes it", blank.Key(), ErrConflict)
		}
		base, changed, current = cmp.Or(base, &blank), cmp.Or(changed, &blank), cmp.Or(current, &blank)
	}

	merged, field := mergePolicies(base, changed, current)
	switch {
	case field != "":
		return "", fmt.Errorf("%s: %w in its %s", current.Key(), ErrConflict, field)
	case Pointless(merged) && (after == "" || IsSeparate(merged)):
		return "", nil
	}
	return Rewrite(onto, *merged)
}

// withoutRefusals returns a policy, which may be nil, without its refused lookups. They change no verdict and end with
// their list, so they do not keep it from being deleted.
func withoutRefusals(p *policy.Policy) *policy.Policy {
	if p == nil {
		return nil
	}
	out := *p
	out.Annotations = maps.Clone(p.Annotations)
	delete(out.Annotations, RefusedLookupsAnnotation)
	return &out
}

// Pointless reports whether a policy has no rule, isolates nothing and sets nothing.
func Pointless(p *policy.Policy) bool {
	settings := Settings(p)
	delete(settings, SeparateAnnotation)
	delete(settings, reasons.Annotation)

	blank := policy.Policy{Spec: policy.Spec{PodSelector: p.Spec.PodSelector, Priority: p.Spec.Priority, NoIsolation: true}}
	return p.Kind == policy.KindPolicy && len(settings) == 0 && SameRules(p, &blank)
}

// IsSeparate reports whether a policy, which may be nil, has the [SeparateAnnotation].
func IsSeparate(p *policy.Policy) bool { return p != nil && p.Annotations[SeparateAnnotation] != "" }

// SameSubject reports whether two policies have the same namespace and pod selector.
func SameSubject(a, b *policy.Policy) bool {
	return a.Namespace == b.Namespace && a.Spec.PodSelector.String() == b.Spec.PodSelector.String()
}

// mergePolicies returns current with the change from base to changed, or else the name of a part that both changed.
func mergePolicies(base, changed, current *policy.Policy) (_ *policy.Policy, conflict string) {
	out := *current
	if base.Shadow != changed.Shadow {
		out.Shadow = changed.Shadow
	}

	frame, ok := mergeFrames(frameOf(base), frameOf(changed), frameOf(current))
	if !ok {
		return nil, "spec"
	}
	out.Spec = frame
	out.Spec.Ingress, ok = mergeRules(base, changed, current, policy.Ingress)
	if !ok {
		return nil, "ingress rules"
	}
	out.Spec.Egress, ok = mergeRules(base, changed, current, policy.Egress)
	if !ok {
		return nil, "egress rules"
	}
	out.Spec.PolicyTypes = current.Spec.PolicyTypes
	out.Spec.NoIsolation = current.Spec.NoIsolation
	setTypes(&out, frame.PolicyTypes)

	// A rule that was written for some workloads must not reach others through the other change's selector.
	if addsForOthers(base, changed, current) || addsForOthers(base, current, changed) {
		return nil, "selector"
	}

	out.Labels, _ = mergeMaps(base.Labels, changed.Labels, current.Labels)
	out.Annotations, ok = mergeMaps(base.Annotations, changed.Annotations, current.Annotations)
	if !ok {
		return nil, "annotations"
	}
	table := reasons.Of(current)
	table.Merge(reasons.Of(changed))
	table.Annotate(&out)
	return &out, ""
}

// addsForOthers reports whether one version adds a rule to base, and the other alone changes what base selects.
func addsForOthers(base, one, other *policy.Policy) bool {
	subjects := func(p *policy.Policy) string { return canonical([]any{p.Spec.PodSelector, p.Spec.NamespaceSelector}) }
	adds := func(d policy.Direction) bool { return len(Minus(one.Rules(d), base.Rules(d))) > 0 }
	return subjects(one) == subjects(base) && subjects(other) != subjects(base) && slices.ContainsFunc(directions, adds)
}

// mergeFrames merges specs without rules, field by field.
func mergeFrames(base, changed, current policy.Spec) (policy.Spec, bool) {
	members := mergeLists(base.CIDRs, changed.CIDRs, current.CIDRs)
	base.CIDRs, changed.CIDRs, current.CIDRs = members, members, members

	out := reflect.ValueOf(&current).Elem()
	for i := range out.NumField() {
		value := func(s policy.Spec) string { return canonical(reflect.ValueOf(s).Field(i).Interface()) }
		switch {
		case value(changed) == value(base), value(changed) == value(current):
		case value(current) == value(base):
			out.Field(i).Set(reflect.ValueOf(changed).Field(i))
		default:
			return current, false
		}
	}
	return current, true
}

func mergeRules(base, changed, current *policy.Policy, d policy.Direction) ([]policy.Rule, bool) {
	unchanged := func(p *policy.Policy) bool {
		return slices.EqualFunc(base.Rules(d), p.Rules(d), func(a, b policy.Rule) bool { return keyOf(a) == keyOf(b) })
	}
	switch {
	case unchanged(changed):
		return current.Rules(d), true
	case unchanged(current):
		return changed.Rules(d), true
	case current.Spec.Tier != policy.NamespaceTier: // the order of these rules matters
		return nil, false
	}

	removed := Minus(base.Rules(d), changed.Rules(d))
	added := Minus(changed.Rules(d), slices.Concat(base.Rules(d), current.Rules(d)))
	// A permission that is gone may have been rewritten, and would then stay.
	allPresent := len(Minus(removed, current.Rules(d))) == 0
	return append(Minus(current.Rules(d), removed), added...), allPresent
}

// mergeMaps merges labels or annotations. If both versions change a key, current wins unless Bulkhead reads that key.
func mergeMaps(base, changed, current map[string]string) (out map[string]string, ok bool) {
	out = map[string]string{}
	maps.Copy(out, current)
	for _, key := range slices.AppendSeq(slices.Collect(maps.Keys(base)), maps.Keys(changed)) {
		switch {
		case changed[key] == base[key], changed[key] == current[key], key == reasons.Annotation:
			continue
		case current[key] == base[key]:
			out[key] = changed[key]
		case key == proposal.Annotation, key == RefusedLookupsAnnotation:
			list := mergeLists(strings.Fields(base[key]), strings.Fields(changed[key]), strings.Fields(current[key]))
			out[key] = strings.Join(list, " ")
			if key == proposal.Annotation && len(proposal.Recorded(&policy.Policy{Annotations: out})) < len(list) {
				return current, false // two answers to one question
			}
		case isSetting(key):
			return current, false
		}
		if out[key] == "" {
			delete(out, key)
		}
	}
	return out, true
}

// mergeLists merges lists whose order has no meaning.
func mergeLists(base, changed, current []string) []string {
	removed := sets.New(base...).Delete(changed...)
	added := sets.New(changed...).Delete(base...).Delete(current...)
	return append(slices.DeleteFunc(slices.Clone(current), removed.Has), sets.List(added)...)
}
