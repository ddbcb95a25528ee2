package permit

import (
	"cmp"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// selectorsOf returns the selectors for the service of a workload: the one that generated policies use, and then one that
// matches no other service whatever its labels are.
func (w *Writer) selectorsOf(workload *identity.Workload) []*metav1.LabelSelector {
	s := workload.Service
	exact := &metav1.LabelSelector{MatchLabels: map[string]string{identity.ServiceLabel: identity.LabelValue(s.Name)}}
	if w.View.Remembered(s) == nil && len(workload.Labels) > 0 { // a stand-in, of which only the labels are certain
		return []*metav1.LabelSelector{{MatchLabels: workload.Labels}}
	}

	if w.selectors[s.Namespace] == nil {
		w.selectors[s.Namespace] = w.View.Selectors(s.Namespace, w.View.LabelOrder)
	}
	usual := w.selectors[s.Namespace].Native(s)
	return []*metav1.LabelSelector{&usual, exact}
}

// selectorOf returns the first selector that matches the whole service of a workload and nothing else. The effect alone
// does not decide that, because another rule may hide what a wider selector grants.
func (w *Writer) selectorOf(workload *identity.Workload) *metav1.LabelSelector {
	list := w.selectorsOf(workload)
	p := policy.Policy{Kind: policy.KindPolicy, Namespace: workload.Namespace, Spec: policy.Spec{PodSelector: *list[0]}}
	if w.selectsOnly(&p, workload) && w.selectsAll(&p, workload) {
		return list[0]
	}
	return list[len(list)-1]
}

// selectsOnly reports whether a policy selects nothing but the service of a workload, now and in future.
func (w *Writer) selectsOnly(p *policy.Policy, workload *identity.Workload) bool {
	if w.selectsOthers(p, workload) {
		return false
	}

	// A label such as "tier: backend" may match one service today, and is still meant for more.
	required := map[string]string{}
	maps.Copy(required, p.Spec.PodSelector.MatchLabels)
	for _, e := range p.Spec.PodSelector.MatchExpressions {
		if e.Operator == metav1.LabelSelectorOpIn {
			required[e.Key] = e.Values[0]
		}
	}
	values := slices.Collect(maps.Values(required))
	isRequired := func(name string) bool { return slices.Contains(values, identity.LabelValue(name)) }
	namesService := isRequired(workload.Service.Name) || slices.ContainsFunc(workload.OtherNames(), isRequired)
	return namesService || effect.Matches(w.selectorsOf(workload)[0], labels.Set(required).Lookup)
}

func (w *Writer) selectsOthers(p *policy.Policy, workload *identity.Workload) bool {
	return slices.ContainsFunc(w.universe.Selected(p), func(x *effect.Party) bool { return !w.belongs(x, workload) })
}

// selectsAll reports whether a policy selects every workload of a service.
func (w *Writer) selectsAll(p *policy.Policy, workload *identity.Workload) bool {
	selected := w.universe.Selected(p)
	return !slices.ContainsFunc(w.universe.Of(workload.Service), func(x *effect.Party) bool { return !slices.Contains(selected, x) })
}

// peers returns the peers of a rule for the other end of a side.
func (w *Writer) peers(s *side) []policy.Peer {
	other := s.other.Workload
	switch {
	case other == nil && s.other.Peer.Kind() == policy.PeerNone:
		return nil
	case other == nil:
		return []policy.Peer{s.other.Peer}
	}

	peer := policy.Peer{PodSelector: w.selectorOf(other)}
	if other.Namespace != s.subject.Namespace {
		peer.NamespaceSelector = &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: other.Namespace}}
	}
	return []policy.Peer{peer}
}

// setOf returns a set that decides a side as the whole draft does.
func (w *Writer) setOf(s *side) *policy.Set { return w.setFor(w.universe.Of(s.subject.Service)) }

// about returns the policies that apply to any workload of the subject of a side.
func (w *Writer) about(s *side) (out []*policy.Policy) {
	set := w.setOf(s)
	for _, subject := range w.universe.Of(s.subject.Service) {
		for _, p := range set.About(subject.Workload, s.direction) {
			if !slices.Contains(out, p) {
				out = append(out, p)
			}
		}
	}
	return out
}

// separate returns the policy with a name that selects only the subject of a side and isolates nothing. It is new unless
// an earlier intent created it. Its expired rules are dropped.
func (w *Writer) separate(s *side, name string, priority int32) policy.Policy {
	p := policy.Policy{
		Kind:        policy.KindPolicy,
		Namespace:   s.subject.Namespace,
		Annotations: map[string]string{policytext.SeparateAnnotation: "true"},
		Spec:        policy.Spec{PodSelector: *w.selectorOf(s.subject), Priority: priority, NoIsolation: true},
	}
	fits := func(o *policy.Policy) bool {
		sameSubject := reflect.DeepEqual(o.Spec.PodSelector, p.Spec.PodSelector)
		return policytext.IsSeparate(o) && sameSubject && o.Spec.Priority == priority && w.mayEdit(o)
	}

	p.Name = w.freeName(p.Key(), name, fits)
	if existing := w.find(p.Key()); existing != nil {
		p = *existing
		expired := func(r policy.Rule) bool { return !r.Expires.IsZero() && !r.Expires.After(w.Now) }
		policytext.SetRules(&p, s.direction, policytext.Without(p.Rules(s.direction), expired))
	}
	return p
}

// name returns a name such as "db-from-web". It has both ends, so that the folders of two clients never define the same
// policy for their common server.
func (s *side) name() string {
	link := " to "
	if s.direction == policy.Ingress {
		link = " from "
	}
	return s.subject.Service.Name + link + strings.TrimPrefix(s.other.String(), s.subject.Namespace+"/")
}

// notInName matches what the name of a Kubernetes object cannot contain.
var notInName = regexp.MustCompile(`[^a-z0-9]+`)

// maxName leaves room in the name of a file for the namespace and a number.
const maxName = 120

// validName returns a name like the given one that a Kubernetes object can have.
func validName(name string) string {
	name = notInName.ReplaceAllString(strings.ToLower(name), "-")
	return cmp.Or(strings.Trim(name[:min(len(name), maxName)], "-"), "service")
}

// freeName returns a valid name like the given one that no policy of the key's kind and namespace has, except for one that
// is reusable. reusable may be nil.
func (w *Writer) freeName(key policy.Key, name string, reusable func(*policy.Policy) bool) string {
	key.Name = validName(name)
	return policytext.FreeName(key, func(key policy.Key) bool {
		p := w.find(key)
		return w.shadowOf(key) != nil || (p != nil && (reusable == nil || !reusable(p)))
	})
}

// withRule returns a policy with a rule for a side. It joins the rules that this Writer has added, and no others.
func (w *Writer) withRule(p policy.Policy, s *side, action policy.Action) policy.Policy {
	rule := s.rule
	rule.Action = action
	rule.Peers = w.peers(s)

	rules := append(slices.Clone(p.Rules(s.direction)), rule)
	kept := 0
	if original := w.Set.Find(p.Key()); original != nil {
		kept = min(len(original.Rules(s.direction)), len(rules)-1)
	}
	policytext.SetRules(&p, s.direction, append(rules[:kept], policytext.Join(rules[kept:])...))

	table := reasons.Of(&p)
	table.Add(s.direction, rule, s.reason)
	table.Annotate(&p)
	return p
}
