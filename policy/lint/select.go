package lint

import (
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// clusterWide reports whether the policy has no namespace.
func clusterWide(p *policy.Policy) bool { return p.Namespace == "" }

// tiered reports whether the policy is in the admin or baseline tier.
func tiered(p *policy.Policy) bool { return p.Spec.Tier != policy.NamespaceTier }

// blank reports keys without a value, which suggest an omission or a truncated file.
func (l *linter) blank(p *policy.Policy) {
	for _, path := range p.Blank {
		_, label, isLabel := strings.Cut(path, ".matchLabels[")
		switch {
		case path == "spec.podSelector":
			l.add(p, path, checkBlank, "podSelector is missing: the policy selects every workload%s", l.namespaceSuffix(p)).
				fix("add a selector, or write podSelector: {}")
		case path == "spec.lookups.names":
			l.add(p, path, checkBlank, "names has no value, so the lookup of every outside name without a dnsName rule is denied").
				fix(`list the names, or write names: [] if that is meant; "*" allows all`)
		case isLabel:
			label = strings.TrimSuffix(label, "]")
			l.add(p, path, checkBlank, "label %s has no value, so only an empty value matches", label).
				fix("write the value, or for any value matchExpressions: [{key: %s, operator: Exists}]", label)
		default:
			key := path[strings.LastIndexByte(path, '.')+1:]
			effect := "it limits nothing"
			if slices.Contains(withDefault, key) {
				effect = "its default applies"
			}
			l.add(p, path, checkBlank, "%s has no value, so %s", key, effect).fix("set a value, or remove the key")
		}
	}
}

// withDefault lists the keys that have a default. Any other omitted key matches everything.
var withDefault = []string{"policyTypes", "protocol", "endPort", "action", "mode", "priority", "onDeny", "expires"}

// selected checks the policy's subject.
func (l *linter) selected(p *policy.Policy) {
	const path = "spec.podSelector"
	subject := subjectOf(p)
	selector := &p.Spec.PodSelector
	if l.contradicts(p, path, selector) || l.contradicts(p, "spec.namespaceSelector", p.Spec.NamespaceSelector) || l.view == nil {
		return
	}
	selected, hosts := l.matching(subject)
	switch {
	case len(selected) > 0:
		l.checkExclusions(p, path, selector)
	case hosts > 0:
		l.add(p, path, checkHostNetwork, "%s matches only workloads in their node's network (%d); the policy selects nothing",
			formatSelector(selector), hosts).fix("protect the node itself by its host firewall")
	default:
		l.reportNothingSelected(p, subject)
	}
}

// reportNothingSelected reports the most specific reason why a policy selects no workload.
func (l *linter) reportNothingSelected(p *policy.Policy, subject pods) {
	const path = "spec.podSelector"
	selector := &p.Spec.PodSelector
	switch {
	case clusterWide(p):
		reported := l.noNamespace(p, "spec.namespaceSelector", p.Spec.NamespaceSelector, subject.namespaces)
		if reported {
			return
		}
	case l.outsideView(p) && l.isExplicit(p, "metadata", "namespace"):
		return // the view cannot tell which workloads the namespace has
	case len(l.view.In(p.Namespace)) == 0:
		l.reportEmptyNamespace(p, subject)
		return
	}
	reported := !areDeclared(p, reasons.Allowed(p)) && l.typos(p, path, selector, l.known.pods)
	if !reported {
		l.add(p, path, checkNothing, "%s selects no known workload%s", formatSelector(selector), l.namespaceSuffix(p)).
			fix("if it is deployed already, correct the labels: %s%s", l.hint(p), l.jobHint())
	}
}

// reportEmptyNamespace reports a policy whose namespace has no known workloads.
func (l *linter) reportEmptyNamespace(p *policy.Policy, subject pods) {
	suggestion := didYouMean(p.Namespace, l.known.namespaces)
	f := l.add(p, "metadata.namespace", checkNothing, "no workload of namespace %s is known%s", p.Namespace, suggestion)
	if !l.isExplicit(p, "metadata", "namespace") { // the namespace may come from the -n flag of kubectl or Helm
		f.fix("add metadata.namespace: a policy that names none is in namespace %s", p.Namespace)
		return
	}
	f.fix("correct the namespace, or deploy the workloads")
	inProject := func(w *identity.Workload) bool { return directory.Project(w.Labels) == p.Namespace }
	if slices.ContainsFunc(l.view.In("default"), inProject) {
		f.fix("%s is a project; use the namespace default, and select its containers by their labels", p.Namespace)
		return
	}
	if directory.WordsOf(l.view).LacksNamespace(p.Namespace) {
		f.fix("use the namespace default: on a host, this policy can never select a container")
		return
	}
	if subject.own.matchesAll() && policy.Nearest(p.Namespace, l.known.namespaces) == "" {
		f.as(Note)
	}
}

// outsideView reports whether the policy's namespace is outside a partial view, and no known
// namespace has a similar name.
func (l *linter) outsideView(p *policy.Policy) bool {
	if !l.options.Partial || clusterWide(p) {
		return false
	}
	return len(l.view.In(p.Namespace)) == 0 && policy.Nearest(p.Namespace, l.known.namespaces) == ""
}

// isExplicit reports whether the document sets a field of the mapping at the path parent. A missing field has the same
// position as its parent. If the policy has no positions, every field counts as set.
func (l *linter) isExplicit(p *policy.Policy, parent, field string) bool {
	noPositions := l.at(p, parent) == l.at(p, "")
	return noPositions || l.at(p, parent+"."+field) != l.at(p, parent)
}

// jobHint returns a hint that unknown labels may belong to a job that is not running. A daemon
// remembers past jobs, so the hint is only given for an inventory from files.
func (l *linter) jobHint() string {
	if l.options.Strict {
		return ""
	}
	return "; if it is a job that is not running, add its manifest to the inventory"
}

func (l *linter) namespaceSuffix(p *policy.Policy) string {
	if clusterWide(p) || (p.Namespace == policy.DefaultNamespace && directory.WordsOf(l.view).Containers()) {
		return ""
	}
	return " of namespace " + p.Namespace
}

// hint returns a message that lists a few existing services in the policy's scope. It is cached by namespace.
func (l *linter) hint(p *policy.Policy) string {
	if l.hints[p.Namespace] == "" {
		l.hints[p.Namespace] = l.servicesOf(p)
	}
	return l.hints[p.Namespace]
}

func (l *linter) servicesOf(p *policy.Policy) string {
	var names []string
	for _, w := range l.view.Workloads {
		inScope := clusterWide(p) || w.Namespace == p.Namespace
		if inScope && !w.HostNetwork && !slices.Contains(names, w.Service.Name) {
			names = append(names, w.Service.Name)
		}
	}
	slices.Sort(names)
	if len(names) == 0 {
		return "there are no workloads that a policy could select"
	}
	return "existing services are " + firstFew(names)
}

// matching lists the selected workloads, and counts the host-network ones that the labels match.
func (l *linter) matching(p pods) (selected []*identity.Workload, hosts int) {
	for _, w := range l.candidates(p) {
		if !p.matchWherever(w) {
			continue
		}
		if w.HostNetwork {
			hosts++
		} else {
			selected = append(selected, w)
		}
	}
	if len(selected) == 0 { // the selector may be meant for a job that is not running
		for _, w := range l.past {
			if p.matchWherever(w) {
				selected = append(selected, w)
			}
		}
	}
	return selected, hosts
}

// candidates returns a superset of the workloads that p matches, narrowed by one namespace or label.
func (l *linter) candidates(p pods) []*identity.Workload {
	var supersets [][]*identity.Workload
	if c, ok := p.namespaces[nameLabel]; ok && c.single() {
		supersets = append(supersets, l.view.In(c.values[0]))
	}
	for k, c := range p.own {
		switch {
		case !c.single() || k == identity.ServiceAccountLabel: // the view has no index for these terms
		case k == identity.ServiceLabel:
			supersets = append(supersets, l.view.WithServiceLabel(c.values[0]))
		default:
			supersets = append(supersets, l.view.Labelled(k, c.values[0]))
		}
	}
	if len(supersets) > 0 {
		return slices.MinFunc(supersets, func(a, b []*identity.Workload) int { return len(a) - len(b) })
	}
	if p.namespaces.matchesAll() {
		return l.view.Workloads
	}
	var out []*identity.Workload
	for _, namespace := range l.known.namespaces {
		if in := l.view.In(namespace); len(in) > 0 && p.namespaces.matches(namespaceLabels(in[0])) {
			out = append(out, in...)
		}
	}
	return out
}

// contradicts adds a finding for an unsatisfiable selector, and returns true if it did.
func (l *linter) contradicts(p *policy.Policy, path string, s *metav1.LabelSelector) bool {
	if s == nil || len(s.MatchExpressions) == 0 {
		return false // matchLabels has each key once
	}
	key := readLabels(s).contradiction()
	if key == "" {
		return false
	}
	at := fmt.Sprintf("%s.matchLabels[%s]", path, key)
	for i, e := range s.MatchExpressions {
		if e.Key == key {
			at = fmt.Sprintf("%s.matchExpressions[%d]", path, i)
		}
	}
	l.add(p, at, checkNever, "the terms for label %q exclude each other: %s matches nothing", key, formatSelector(s)).
		fix("keep one of the terms; to match either value use one term: {key: %s, operator: In, values: [...]}", key)
	return true
}

// noNamespace returns true if a namespace selector selects no known namespace. It then adds a finding, unless the
// namespace may be outside a partial view.
func (l *linter) noNamespace(p *policy.Policy, path string, s *metav1.LabelSelector, want labels) bool {
	matches := func(namespace string) bool { return want.matches(namespaceLabels(l.view.In(namespace)[0])) }
	if s == nil || slices.ContainsFunc(l.known.namespaces, matches) {
		return false
	}
	reportedTypo := l.typos(p, path, s, l.known.namespaceLabels)
	if !reportedTypo && !l.options.Partial {
		l.add(p, path, checkNoNamespace, "%s matches no namespace that has workloads", formatSelector(s)).
			fix("if it is deployed already, correct the labels; a namespace's name is label %s, and those with workloads are %s",
				nameLabel, firstFew(l.known.namespaces))
	}
	return true
}

// formatSelector formats a selector for a message.
func formatSelector(s *metav1.LabelSelector) string {
	if s == nil || len(s.MatchLabels)+len(s.MatchExpressions) == 0 {
		return "the selector {}"
	}
	return fmt.Sprintf("%q", metav1.FormatLabelSelector(s))
}
