package permit

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Revise makes the change between two versions of a policy, but only for one service. If the policy selects others too,
// the service leaves it and gets a policy of its own.
//
// The versions of a NetworkPolicy may be of the native kind. The rules that it cannot express go into a separate policy.
func (w *Writer) Revise(service *identity.Workload, key policy.Key, before, after string) error {
	return w.atomically(func() error {
		current := w.find(key)
		if current == nil {
			return fmt.Errorf("%s: %w", key, policytext.ErrNotFound)
		}
		next, err := carried(before, after, current)
		if err != nil {
			return err
		}
		if expressed := expressible(*next); w.owns(current) && !policytext.SameRules(expressed, next) {
			if err := w.reviseSeparately(service, expressed, next); err != nil {
				return err
			}
			next = expressed
		}
		return w.revise(service, current, next)
	})
}

// revise gives one service the next version of a policy.
func (w *Writer) revise(service *identity.Workload, current, next *policy.Policy) error {
	switch {
	case !w.owns(current):
		return w.reviseSeparately(service, current, next)
	case !policytext.SameRules(current, next) && w.selectsOthers(current, service):
		return w.split(service, current, next)
	}
	return w.put(*next)
}

// expressible returns a policy without the parts of rules that its kind cannot express.
func expressible(p policy.Policy) *policy.Policy {
	for _, d := range directions {
		policytext.SetRules(&p, d, policytext.Without(p.Rules(d), func(part policy.Rule) bool {
			alone := policy.Policy{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name}
			policytext.SetRules(&alone, d, []policy.Rule{part})
			_, err := policy.Marshal(alone)
			derived := func(x policy.Peer) bool { return x.PodSelector != nil && identity.UsesDerivedLabel(*x.PodSelector) }
			return p.Kind == policy.KindNetworkPolicy && (err != nil || slices.ContainsFunc(part.Peers, derived))
		}))
	}
	reasons.Of(&p).Annotate(&p)
	return &p
}

// carried returns a policy with the rules and annotations that the change between two of its versions gives it. Its
// selector may have lost other services since.
func carried(before, after string, current *policy.Policy) (*policy.Policy, error) {
	base, err := policytext.Parse(before)
	if err != nil || base == nil {
		return nil, cmp.Or(err, policytext.ErrNotFound)
	}
	onto := *current
	onto.Kind = base.Kind
	onto.Spec.PodSelector = base.Spec.PodSelector
	text, err := policytext.Rewrite(current.Text, onto)
	if err == nil {
		text, err = policytext.Carry(before, after, text)
	}
	if err != nil {
		return nil, err
	}

	merged, err := policytext.Parse(text)
	if err != nil {
		return nil, err
	}
	if merged == nil { // it has lost its last rule
		merged = &policy.Policy{Annotations: current.Annotations, Spec: policy.Spec{NoIsolation: true}}
		if !policytext.IsSeparate(current) {
			return nil, errors.New("a revision cannot delete a policy")
		}
	}

	next := *current
	next.Annotations = merged.Annotations
	next.Spec = merged.Spec
	next.Spec.PodSelector = current.Spec.PodSelector
	return &next, nil
}

// reviseSeparately puts what a revision adds into a separate policy, because the revised one cannot take it.
func (w *Writer) reviseSeparately(service *identity.Workload, current, next *policy.Policy) error {
	p := w.separate(&side{subject: service, direction: policy.Ingress}, service.Service.Name+" answers", 0)
	for _, d := range directions {
		if len(policytext.Minus(current.Rules(d), next.Rules(d))) > 0 {
			return fmt.Errorf("%s must lose a rule, and is defined elsewhere; edit it there", current.Key())
		}
		added := policytext.Minus(next.Rules(d), slices.Concat(current.Rules(d), p.Rules(d)))
		policytext.SetRules(&p, d, slices.Concat(p.Rules(d), added))
	}

	answers := proposal.Recorded(&p, next).Of(service.Service.String())
	p.Annotations = withAnswers(p.Annotations, answers, p.Namespace)
	table := reasons.Of(&p)
	table.Merge(reasons.Of(next))
	table.Annotate(&p)
	return w.put(p)
}

// split takes a service out of a shared policy, and gives it the next version as its own.
func (w *Writer) split(service *identity.Workload, shared, next *policy.Policy) error {
	own := policy.Policy{Kind: shared.Kind, Namespace: shared.Namespace, Spec: next.Spec}
	own.Spec.PodSelector = *w.selectorOf(service)
	if identity.UsesDerivedLabel(own.Spec.PodSelector) {
		own.Kind = policy.KindPolicy
	}
	own.Name = w.freeName(own.Key(), service.Service.Name, nil)

	// The answers for the service move with it.
	moved := proposal.Recorded(next).Of(service.Service.String())
	own.Annotations = withAnswers(policytext.Settings(next), moved, own.Namespace)
	staying := proposal.Recorded(shared)
	maps.DeleteFunc(staying, func(id, _ string) bool { return moved[id] != "" })
	rest := *shared
	rest.Annotations = withAnswers(shared.Annotations, staying, shared.Namespace)

	others := slices.DeleteFunc(w.universe.Selected(shared), func(x *effect.Party) bool { return w.belongs(x, service) })
	for _, rest.Spec.PodSelector = range excluding(shared.Spec.PodSelector, &own.Spec.PodSelector, service) {
		if !w.mayEdit(shared) || !w.selectsAll(shared, service) || !slices.Equal(w.universe.Selected(&rest), others) {
			continue
		}
		d, err := w.with(own)
		if err == nil {
			w.draft, err = d.with(rest)
		}
		return err
	}
	return fmt.Errorf("%s also selects %s, which the edit would change too; give %s a policy of its own",
		shared.Key(), others[0], service.Service)
}

// excluding returns selectors that may match what a shared one does, without a service.
func excluding(shared metav1.LabelSelector, own *metav1.LabelSelector, service *identity.Workload) (out []metav1.LabelSelector) {
	for i, e := range shared.MatchExpressions {
		if value, _ := service.LabelAmong(e.Key, e.Values...); e.Operator == metav1.LabelSelectorOpIn && len(e.Values) > 1 {
			s := shared.DeepCopy()
			s.MatchExpressions[i].Values = slices.DeleteFunc(s.MatchExpressions[i].Values, func(v string) bool { return v == value })
			out = append(out, *s)
		}
	}

	// Excluding one of several labels would leave future pods with only that label outside both policies.
	key := identity.ServiceLabel
	if len(own.MatchLabels) == 1 {
		key = slices.Collect(maps.Keys(own.MatchLabels))[0]
	}
	value, _ := service.Label(key)
	s := shared.DeepCopy()
	s.MatchExpressions = append(s.MatchExpressions,
		metav1.LabelSelectorRequirement{Key: key, Operator: metav1.LabelSelectorOpNotIn, Values: []string{value}})
	return append(out, *s)
}

func withAnswers(annotations map[string]string, answers proposal.Answers, namespace string) map[string]string {
	out := map[string]string{}
	maps.Copy(out, annotations)
	delete(out, proposal.Annotation)
	if len(answers) > 0 {
		out[proposal.Annotation] = answers.AnnotationValue(namespace)
	}
	return out
}
