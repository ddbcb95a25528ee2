package lint

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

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
	if l.contradicts(r.owner, path, s) || l.view == nil || len(l.view.Nodes) == 0 {
		return
	}
	for _, n := range l.view.Nodes {
		if want.matches(n.Labels) {
			return
		}
	}
	l.add(r.owner, path, checkNobody, "%s matches no known node", formatSelector(s)).fix("correct the labels, or remove the peer")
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
	namespaces := path + ".namespaceSelector"
	if l.contradicts(r.owner, pods, x.PodSelector) || l.contradicts(r.owner, namespaces, x.NamespaceSelector) || l.view == nil {
		return
	}
	selected, hosts := l.matching(p.pods)
	if len(selected) > 0 {
		l.checkExclusions(r.owner, pods, x.PodSelector)
		l.checkExclusions(r.owner, namespaces, x.NamespaceSelector)
		return
	}
	at := pods
	if x.PodSelector == nil {
		at = namespaces
	}
	if hosts > 0 {
		l.add(r.owner, at, checkHostNetwork,
			"%s matches only workloads in their node's network (%d); they are known by the node's address", x, hosts).
			fix("in a %s use nodes: {} or network: node, elsewhere an ipBlock of the nodes' addresses", policy.KindPolicy)
		return
	}
	if x.NamespaceSelector == nil && l.outsideView(r.owner) {
		return
	}
	// Report the most specific cause.
	reported := l.noNamespace(r.owner, namespaces, x.NamespaceSelector, p.pods.namespaces)
	if !reported && x.PodSelector != nil && !areDeclared(r.owner, reasons.Split(r.dir, r.Rule)) {
		reported = l.typos(r.owner, pods, x.PodSelector, l.known.pods)
	}
	if reported {
		return
	}
	f := l.add(r.owner, at, checkNobody, "%s matches no known workload%s", x, l.otherNamespaceHint(x, r.owner))
	f.fix("if it is deployed already, correct the labels or remove the peer%s", l.jobHint())
	if l.options.Partial && !p.pods.namespaces.valuesOf(nameLabel).single() { // it may be in a namespace outside the inventory
		f.as(Note)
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
			return fmt.Sprintf(" of namespace %s; namespace %s has some, "+
				"and a podSelector alone matches only the policy's own namespace: "+
				"add namespaceSelector: {matchLabels: {%s: %s}} to the same list item",
				p.Namespace, w.Namespace, nameLabel, w.Namespace)
		}
	}
	return l.namespaceSuffix(p)
}

func (l *linter) network(r *rule, path, name string) {
	builtIn := []string{policy.NetworkWorld, policy.NetworkCluster, policy.NetworkNode, policy.NetworkDNS, policy.NetworkMetadata}
	known := slices.Clone(builtIn)
	if l.view != nil {
		known = append(known, slices.Sorted(maps.Keys(l.view.Networks))...)
	}
	if slices.Contains(known, name) {
		return
	}
	near := policy.Nearest(name, known)
	f := l.add(r.owner, path+".network", checkNetwork,
		"network %q is not built in (%s); the peer matches nothing unless the daemon's configuration defines it",
		name, strings.Join(builtIn, ", "))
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
	f := l.add(r.owner, path+".service", checkService, "Service %s is not known", name)
	if near := policy.Nearest(name, l.known.services); near != "" {
		f.fix("write %s", near)
	} else {
		f.fix("correct its name or namespace, or select its workloads by labels")
		if namespace, _, _ := strings.Cut(name, "/"); l.options.Partial && len(l.view.In(namespace)) == 0 {
			f.as(Note)
		}
	}
}
