package flow

import (
	"maps"
	"reflect"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// replacements relates generated policies to the active ones with the same names, which applying them overwrites.
type replacements struct {
	replaced map[identity.Service][]*policy.Policy // the overwritten policies that select each service
	renamed  map[identity.Service]string           // the name of a policy that must not overwrite its namesake
}

// findReplaced finds the active policies that the result overwrites. One that also selects a service without a generated
// policy is left alone, because that service would lose its rules.
func (s *suggester) findReplaced() {
	if s.Active == nil || s.ObservedOnly || !proposal.Answers(s.Answers).KeepsActiveRules() {
		return
	}
	s.replacements = replacements{map[identity.Service][]*policy.Policy{}, map[identity.Service]string{}}

	for _, svc := range filter(s.services(), s.getsPolicy) {
		key := policy.Key{Kind: policy.KindPolicy, Namespace: svc.Namespace, Name: objectName(svc.Name)}
		if s.Format == Kubernetes {
			key.Kind = policy.KindNetworkPolicy
		}
		for p := s.Active.Find(key); p != nil; p = s.Active.Find(key) {
			if heirs, complete := s.heirsOf(p, svc); complete {
				for _, heir := range heirs {
					s.replaced[heir] = append(s.replaced[heir], p)
				}
				break
			}
			key.Name = objectName(key.Name + "-generated")
			s.renamed[svc] = key.Name
		}
	}
}

func (s *suggester) getsPolicy(svc identity.Service) bool {
	running, observed := s.countWorkloads(svc)
	hasTraffic := slices.ContainsFunc(s.in[svc], (*Edge).Allowed) || slices.ContainsFunc(s.out[svc], (*Edge).Allowed)
	if !hasTraffic || !s.isKnown(svc) || (running > 0 && observed == 0) {
		return false
	}
	_, exact := s.selectorOf(svc)
	return exact && s.isSelected(End{Kind: identity.Pod, Service: svc})
}

// heirsOf returns the services that take over the rules of a policy that is named after svc, and whether their generated
// policies select all that it does.
func (s *suggester) heirsOf(p *policy.Policy, svc identity.Service) (heirs []identity.Service, complete bool) {
	if own, _ := s.selectorOf(svc); reflect.DeepEqual(own, p.Spec.PodSelector) {
		return []identity.Service{svc}, true
	}
	heirs = s.selectedBy(svc.Namespace, &p.Spec.PodSelector)
	if len(heirs) == 0 { // the labels of the service have changed
		heirs = append(heirs, svc)
	}
	return heirs, !selectsAll(&p.Spec.PodSelector) && len(filter(heirs, s.getsPolicy)) == len(heirs)
}

// selectedBy returns the running and stopped services of a namespace that a selector matches, sorted.
func (s *suggester) selectedBy(namespace string, selector *metav1.LabelSelector) []identity.Service {
	matcher, err := metav1.LabelSelectorAsSelector(selector)
	if err != nil { // active policies are valid
		return nil
	}
	var selected serviceSet
	for _, w := range slices.Concat(s.view.In(namespace), s.view.Past(s.Now)) {
		if w.Namespace == namespace && !w.HostNetwork && matcher.Matches(labels.Set(w.NativeLabelsFor(selector))) {
			selected = selected.with(w.Service)
		}
	}
	return slices.SortedFunc(maps.Keys(selected), compareServices)
}

func selectsAll(s *metav1.LabelSelector) bool {
	return s == nil || len(s.MatchLabels)+len(s.MatchExpressions) == 0
}
