package lint

import (
	"math"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// types checks policyTypes against the rules.
func (l *linter) types(p *policy.Policy) {
	if tiered(p) || p.Spec.NoIsolation {
		return
	}
	if len(p.Spec.PolicyTypes) > 0 {
		for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
			name := typeOf(d)
			if len(p.Rules(d)) > 0 && !slices.Contains(p.Spec.PolicyTypes, name) {
				l.add(p, "spec."+d.String(), checkUnused, "the %s rules do nothing: policyTypes does not name %s", d, name).
					fix("add %s to policyTypes, or remove the rules", name)
			}
		}
		return
	}
	allows := slices.ContainsFunc(p.Spec.Egress, func(r policy.Rule) bool { return r.Action != policy.ActionDeny })
	switch {
	case p.Spec.Lookups != nil && len(p.Spec.Ingress)+len(p.Spec.Egress) == 0:
		l.add(p, "spec", checkImplicit, "besides restricting lookups, the policy denies all ingress").
			fix("add isolate: false, or policyTypes if that is meant")
	case allows && len(p.Spec.Ingress) == 0:
		l.add(p, "spec", checkImplicit,
			"without policyTypes the policy isolates ingress as well, and without ingress rules denies all of it").
			fix("add policyTypes: [Egress], or [Ingress, Egress] if that is meant")
	case len(p.Spec.Egress) == 0 && writesEgress(p):
		l.add(p, "spec.egress", checkEmptyEgress,
			"an empty egress list without policyTypes does not isolate egress: everything may go out").
			fix("add policyTypes: [Ingress, Egress] to deny it, or remove egress")
	}
}

func typeOf(d policy.Direction) networkingv1.PolicyType {
	if d == policy.Ingress {
		return networkingv1.PolicyTypeIngress
	}
	return networkingv1.PolicyTypeEgress
}

// writesEgress reports whether the document has an empty egress field, which a Policy does not distinguish from none.
func writesEgress(p *policy.Policy) bool {
	if !strings.Contains(p.Text, "egress") {
		return false
	}
	var doc struct {
		Spec map[string]yaml.Node `yaml:"spec"`
	}
	if err := yaml.Unmarshal([]byte(p.Text), &doc); err != nil {
		return false
	}
	n, has := doc.Spec["egress"]
	return has && n.Kind == yaml.SequenceNode
}

// allPorts reports whether the rule allows at least all TCP ports.
func (r *rule) allPorts() bool {
	return ports{protocol: identity.TCP, low: 1, high: 65535}.within(r.ports)
}

// width reports overly broad rules.
func (l *linter) width(r *rule) {
	if r.Action != policy.ActionAllow {
		return
	}
	if len(r.Peers) == 0 {
		l.withoutPeers(r)
		return
	}
	if !r.allPorts() {
		return
	}
	for i, p := range r.peers {
		switch {
		case p.isWorld():
			l.add(r.owner, r.peerPath(i), checkWide, "%s on every port", r.Peers[i]).
				fix("name the ports, or the blocks that are meant")
		case p.kind == policy.PeerPods && !p.narrowed && p.pods.namespaces.matchesAll() && p.pods.own.matchesAll():
			l.add(r.owner, r.peerPath(i), checkWholeCluster, "every workload of every namespace on every port").
				fix("name the namespaces, or the ports, if not all are meant")
		}
	}
}

// withoutPeers reports an Allow rule that has no peers, and so admits every address.
func (l *linter) withoutPeers(r *rule) {
	key := r.peersKey()
	if r.allPorts() {
		f := l.add(r.owner, r.path(), checkWide, "the rule allows everything %s any peer, inside and outside of the cluster", key).
			fix("specify the ports, and the peers under %s", key)
		if r.dir == policy.Egress && !tiered(r.owner) && !l.overridesEgress(r) {
			f.as(Note) // the effect is the same as not isolating egress, and many Helm charts have such a rule
		}
		return
	}
	if r.onlyDNS() {
		return
	}
	reported := l.strayRule(r)
	if !reported {
		l.add(r.owner, r.path(), checkEverybody, "the rule opens %s %s any peer, inside and outside of the cluster",
			names(r.Ports), key).
			fix("list the peers under %s, unless the port is meant to be public", key)
	}
}

// overridesEgress reports whether another policy restricts the egress of workloads that r may select.
func (l *linter) overridesEgress(r *rule) bool {
	allowsAll := func(x policy.Rule) bool { return x.Action == policy.ActionAllow && len(x.Peers)+len(x.Ports) == 0 }
	return slices.ContainsFunc(l.policies, func(p *policy.Policy) bool {
		sharesNamespace := p.Namespace == r.owner.Namespace || clusterWide(p) || clusterWide(r.owner)
		if p == r.owner || !sharesNamespace {
			return false
		}
		restricts := p.Isolates(policy.Egress) && !slices.ContainsFunc(p.Spec.Egress, allowsAll)
		return restricts && !subjectOf(p).disjoint(r.subject)
	})
}

// isWorld reports whether the peer is the world, or a whole address family apart from exceptions.
func (p peer) isWorld() bool {
	switch p.kind {
	case policy.PeerNetwork:
		return p.name == policy.NetworkWorld
	case policy.PeerIPBlock: // the block covers at least half of its address family
		share := 0.0
		for _, x := range p.ranges {
			share += math.Ldexp(1, -min(x.Bits(), 62)) // a prefix of n bits is 2^-n of its family
		}
		return share >= 0.5
	}
	return false
}

// eitherOr reports a namespaceSelector and a podSelector in consecutive list items, which were probably meant to be one
// item.
func (l *linter) eitherOr(r *rule) {
	for i := 1; i < len(r.Peers); i++ {
		a := r.Peers[i-1]
		b := r.Peers[i]
		onlyNamespaces := a.NamespaceSelector != nil && a.PodSelector == nil
		onlyPods := b.PodSelector != nil && b.NamespaceSelector == nil
		if onlyNamespaces && onlyPods {
			l.add(r.owner, r.peerPath(i), checkOr,
				"two list items: all workloads of %s, and besides them %s of the policy's own namespace", a, b).
				fix(`if "these pods of these namespaces" is meant, remove the "- " before podSelector`)
		}
	}
}
