package lint

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// clusterWide reports whether the policy has no namespace.
func clusterWide(p *policy.Policy) bool { return p.Namespace == "" }

// tiered reports whether the policy is in the admin or baseline tier.
func tiered(p *policy.Policy) bool { return p.Spec.Tier != policy.NamespaceTier }

// blank reports keys without a value, which suggest an omission or a truncated file.
func (l *linter) blank(p *policy.Policy) {
	for _, path := range p.Blank {
		switch _, label, isLabel := strings.Cut(path, ".matchLabels["); {
		case path == "spec.podSelector":
			l.add(p, path, checkBlank, "podSelector is missing: the policy selects every workload%s", inWhich(p)).fix("add a selector, or write podSelector: {}")
		case isLabel:
			label = strings.TrimSuffix(label, "]")
			l.add(p, path, checkBlank, "label %s has no value, so only an empty value matches", label).fix("write the value, or for any value matchExpressions: [{key: %s, operator: Exists}]", label)
		default:
			key := path[strings.LastIndexByte(path, '.')+1:]
			so := "it limits nothing"
			if slices.Contains(withDefault, key) {
				so = "its default applies"
			}
			l.add(p, path, checkBlank, "%s has no value, so %s", key, so).fix("set a value, or remove the key")
		}
	}
}

// withDefault lists the keys that have a default. Any other omitted key matches everything.
var withDefault = []string{"policyTypes", "protocol", "endPort", "action", "mode", "priority", "onDeny", "expires"}

// selected checks the policy's subject.
func (l *linter) selected(p *policy.Policy) {
	const path = "spec.podSelector"
	subject := subjectOf(p)
	if l.contradicts(p, path, &p.Spec.PodSelector) || l.contradicts(p, "spec.namespaceSelector", p.Spec.NamespaceSelector) || l.view == nil {
		return
	}
	found, hosts := l.matching(subject)
	switch {
	case len(found) > 0:
		l.checkExclusions(p, path, &p.Spec.PodSelector)
		return
	case hosts > 0:
		l.add(p, path, checkHostNetwork, "%s matches only workloads in their node's network (%d); the policy selects nothing",
			formatSelector(&p.Spec.PodSelector), hosts).fix("protect the node itself by its host firewall")
		return
	case clusterWide(p) && l.noNamespace(p, "spec.namespaceSelector", p.Spec.NamespaceSelector, subject.spaces):
		return
	case l.outsideView(p) && l.isExplicit(p, "metadata", "namespace"):
		return
	case !clusterWide(p) && len(l.view.In(p.Namespace)) == 0:
		f := l.add(p, "metadata.namespace", checkNothing, "no workload of namespace %s is known%s", p.Namespace, didYouMean(p.Namespace, l.known.namespaces))
		f.fix("correct the namespace, or deploy the workloads")
		if !l.isExplicit(p, "metadata", "namespace") { // the namespace may come from the -n flag of kubectl or Helm
			f.fix("add metadata.namespace: a policy that names none is in namespace %s", p.Namespace)
			return
		}
		if subject.own.matchesAll() && policy.Nearest(p.Namespace, l.known.namespaces) == "" {
			f.as(Note)
		}
		return
	}
	if !l.typos(p, path, &p.Spec.PodSelector, l.known.pods) {
		l.add(p, path, checkNothing, "%s selects no known workload%s", formatSelector(&p.Spec.PodSelector), inWhich(p)).
			fix("correct the labels: %s%s", l.hint(p), l.jobHint())
	}
}

// outsideView reports whether the policy's namespace is outside a partial view, and no known
// namespace has a similar name.
func (l *linter) outsideView(p *policy.Policy) bool {
	return l.options.Partial && !clusterWide(p) && len(l.view.In(p.Namespace)) == 0 && policy.Nearest(p.Namespace, l.known.namespaces) == ""
}

// isExplicit reports whether the document sets a field that has a default. It compares the field's
// position with that of its parent, and returns true if there are no positions.
func (l *linter) isExplicit(p *policy.Policy, in, field string) bool {
	return l.at(p, in) == l.at(p, "") || l.at(p, in+"."+field) != l.at(p, in)
}

// jobHint returns a hint that unknown labels may belong to a job that is not running. A daemon
// remembers past jobs, so the hint is only given for an inventory from files.
func (l *linter) jobHint() string {
	if l.options.Strict {
		return ""
	}
	return "; if it is a job that is not running, add its manifest to the inventory"
}

func inWhich(p *policy.Policy) string {
	if clusterWide(p) {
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
		if !w.HostNetwork && (clusterWide(p) || w.Namespace == p.Namespace) && !slices.Contains(names, w.Service.Name) {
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
func (l *linter) matching(p pods) (found []*identity.Workload, hosts int) {
	for _, w := range l.candidates(p) {
		switch {
		case !p.matchWherever(w):
		case w.HostNetwork:
			hosts++
		default:
			found = append(found, w)
		}
	}
	if len(found) == 0 {
		for _, w := range l.past {
			if p.matchWherever(w) {
				found = append(found, w)
			}
		}
	}
	return found, hosts
}

// candidates returns a superset of the workloads that p matches, narrowed by one namespace or label.
func (l *linter) candidates(p pods) []*identity.Workload {
	var fewest []*identity.Workload
	known := false
	try := func(list []*identity.Workload) {
		if !known || len(list) < len(fewest) {
			fewest = list
			known = true
		}
	}
	if c, ok := p.spaces[nameLabel]; ok && c.single() {
		try(l.view.In(c.values[0]))
	}
	for k, c := range p.own {
		switch {
		case !c.single(), k == identity.ServiceAccountLabel:
		case k == identity.ServiceLabel:
			try(l.view.WithServiceLabel(c.values[0]))
		default:
			try(l.view.Labelled(k, c.values[0]))
		}
	}
	if known {
		return fewest
	}
	if p.spaces.matchesAll() {
		return l.view.Workloads
	}
	var out []*identity.Workload
	for _, space := range l.known.namespaces {
		if in := l.view.In(space); len(in) > 0 && p.spaces.matches(spaceLabels(in[0])) {
			out = append(out, in...)
		}
	}
	return out
}

// contradicts reports an unsatisfiable selector.
func (l *linter) contradicts(p *policy.Policy, path string, s *metav1.LabelSelector) bool {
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

// noNamespace reports a namespace selector that selects no known namespace.
func (l *linter) noNamespace(p *policy.Policy, path string, s *metav1.LabelSelector, want labels) bool {
	if s == nil || slices.ContainsFunc(l.known.namespaces, func(name string) bool { return want.matches(spaceLabels(l.view.In(name)[0])) }) {
		return false
	}
	if !l.typos(p, path, s, l.known.spaces) && !l.options.Partial {
		l.add(p, path, checkNoNamespace, "%s matches no namespace that has workloads", formatSelector(s)).
			fix("correct the labels; a namespace's name is label %s, and those with workloads are %s", nameLabel, firstFew(l.known.namespaces))
	}
	return true
}

// peer checks one peer of a rule.
func (l *linter) peer(r *rule, i int) {
	x := r.Peers[i]
	p := r.peers[i]
	path := r.peerPath(i)
	//exhaustive:enforce
	switch p.kind {
	case policy.PeerPods:
		if !l.selectsHosts(r, p) {
			l.podPeer(r, path, x, p)
		}
	case policy.PeerIPBlock:
		l.block(r, path, x, p)
	case policy.PeerNetwork:
		l.network(r, path, x.Network)
	case policy.PeerService:
		l.service(r, path, p.name)
	case policy.PeerDNSName:
		l.clusterName(r, path, p.name)
		l.noResolver(r, path, p.name)
	case policy.PeerNodes:
		field := ".nodes"
		if x.Remote {
			field = ".remoteNodes"
		}
		l.nodes(r, path+field, x.NodeSelector, p.nodes)
	case policy.PeerAddressGroup:
		l.addressGroup(r, path, p.name)
	case policy.PeerAPIServer, policy.PeerNone:
	}
}

// nodes checks a peer that selects nodes by labels.
func (l *linter) nodes(r *rule, path string, s *metav1.LabelSelector, want labels) {
	if l.contradicts(r.of, path, s) || l.view == nil || len(l.view.Nodes) == 0 {
		return
	}
	for _, n := range l.view.Nodes {
		if want.matches(n.Labels) {
			return
		}
	}
	l.add(r.of, path, checkNobody, "%s matches no known node", formatSelector(s)).fix("correct the labels, or remove the peer")
}

// peerPath returns a path such as "spec.ingress[0].from[1]".
func (r *rule) peerPath(i int) string { return fmt.Sprintf("%s.%s[%d]", r.path(), r.peersKey(), i) }

// peersKey returns the YAML key of the rule's peers.
func (r *rule) peersKey() string {
	if r.dir == policy.Egress {
		return "to"
	}
	return "from"
}

func (l *linter) podPeer(r *rule, path string, x policy.Peer, p peer) {
	pods := path + ".podSelector"
	spaces := path + ".namespaceSelector"
	if l.contradicts(r.of, pods, x.PodSelector) || l.contradicts(r.of, spaces, x.NamespaceSelector) || l.view == nil {
		return
	}
	found, hosts := l.matching(p.pods)
	if len(found) > 0 {
		l.checkExclusions(r.of, pods, x.PodSelector)
		l.checkExclusions(r.of, spaces, x.NamespaceSelector)
		return
	}
	at := pods
	if x.PodSelector == nil {
		at = spaces
	}
	switch {
	case hosts > 0:
		l.add(r.of, at, checkHostNetwork, "%s matches only workloads in their node's network (%d); they are known by the node's address", x, hosts).
			fix("in a %s use nodes: {} or network: node, elsewhere an ipBlock of the nodes' addresses", policy.KindPolicy)
	case x.NamespaceSelector == nil && l.outsideView(r.of):
	case l.noNamespace(r.of, spaces, x.NamespaceSelector, p.pods.spaces):
	case x.PodSelector != nil && l.typos(r.of, pods, x.PodSelector, l.known.pods):
	default:
		f := l.add(r.of, at, checkNobody, "%s matches no known workload%s", x, l.otherNamespaceHint(x, r.of))
		f.fix("correct the labels, or remove the peer%s", l.jobHint())
		if l.options.Partial && !p.pods.spaces.of(nameLabel).single() { // it may be in a namespace outside the inventory
			f.as(Note)
		}
	}
}

// otherNamespaceHint returns a hint if a podSelector without namespaceSelector would match in
// another namespace.
func (l *linter) otherNamespaceHint(x policy.Peer, p *policy.Policy) string {
	if x.NamespaceSelector != nil || x.PodSelector == nil || clusterWide(p) {
		return ""
	}
	own := readLabels(x.PodSelector)
	for _, w := range l.candidates(pods{own: own}) {
		if !w.HostNetwork && own.matchesPod(w) {
			return fmt.Sprintf(" of namespace %s; namespace %s has some, and a podSelector alone matches only the policy's own namespace: add namespaceSelector: {matchLabels: {%s: %s}} to the same list item",
				p.Namespace, w.Namespace, nameLabel, w.Namespace)
		}
	}
	return " of namespace " + p.Namespace
}

func (l *linter) network(r *rule, path, name string) {
	built := []string{policy.NetworkWorld, policy.NetworkCluster, policy.NetworkNode, policy.NetworkDNS, policy.NetworkMetadata}
	known := slices.Clone(built)
	if l.view != nil {
		known = append(known, slices.Sorted(maps.Keys(l.view.Networks))...)
	}
	if slices.Contains(known, name) {
		return
	}
	near := policy.Nearest(name, known)
	f := l.add(r.of, path+".network", checkNetwork, "network %q is not built in (%s); the peer matches nothing unless the daemon's configuration defines it",
		name, strings.Join(built, ", "))
	switch {
	case near != "":
		f.fix("write network: %s", near).replace(name, near)
	case !l.options.Strict:
		f.fix("check that it is listed under networks in the daemon's configuration").as(Note)
	default:
		f.fix("add it to networks of the daemon's configuration")
	}
}

func (l *linter) service(r *rule, path, name string) {
	if l.view == nil {
		return
	}
	if slices.Contains(l.known.services, name) {
		l.serviceEndpoints(r, path, name)
		return
	}
	f := l.add(r.of, path+".service", checkService, "Service %s is not known", name)
	if near := policy.Nearest(name, l.known.services); near != "" {
		f.fix("write %s", near)
	} else {
		f.fix("correct its name or namespace, or select its workloads by labels")
		if namespace, _, _ := strings.Cut(name, "/"); l.options.Partial && len(l.view.In(namespace)) == 0 {
			f.as(Note)
		}
	}
}

// formatSelector formats a selector for a message.
func formatSelector(s *metav1.LabelSelector) string {
	if s == nil || len(s.MatchLabels) == 0 && len(s.MatchExpressions) == 0 {
		return "the selector {}"
	}
	return fmt.Sprintf("%q", metav1.FormatLabelSelector(s))
}
