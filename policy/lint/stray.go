package lint

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// This file finds stray dashes. An extra "- " splits one list item into two, each of which allows
// more than the intended one.

// strayRule reports an ingress rule that has only ports and is adjacent to one that has only peers. It returns true if
// it added a finding. It ignores egress rules and peers that select whole namespaces, where that pattern is common.
func (l *linter) strayRule(r *rule) bool {
	if r.dir == policy.Egress {
		return false
	}
	rules := r.owner.Rules(r.dir)
	for _, i := range []int{r.position - 1, r.position + 1} {
		if i < 0 || i >= len(rules) || !areHalves(rules[i], r.Rule) {
			continue
		}
		key := "ports"
		if i > r.position {
			key = "from"
		}
		l.add(r.owner, r.path(), checkStray, "two rules: this one opens %s from any peer, the other every port from its peers",
			names(r.Ports)).
			fix(`if these peers and ports belong together, remove the "- " before %s`, key)
		return true
	}
	return false
}

// areHalves reports whether two rules look like the halves of one: the first has only peers other
// than whole namespaces, and the second only ports.
func areHalves(peers, ports policy.Rule) bool {
	bare := func(r policy.Rule) bool {
		return r.Action == policy.ActionAllow && r.Name == "" && r.Reason == "" && r.Expires.IsZero()
	}
	onlyPeers := bare(peers) && len(peers.Peers) > 0 && len(peers.Ports) == 0
	onlyPorts := bare(ports) && len(ports.Peers) == 0 && len(ports.Ports) > 0
	return onlyPeers && onlyPorts && !slices.ContainsFunc(peers.Peers, isWholeNamespace)
}

// isWholeNamespace reports whether a peer selects all pods of the policy's namespace, or has a selector for all
// namespaces.
func isWholeNamespace(p policy.Peer) bool {
	if p.NamespaceSelector != nil {
		return readLabels(p.NamespaceSelector).matchesAll()
	}
	return p.PodSelector != nil && readLabels(p.PodSelector).matchesAll()
}

// strayPort reports whether port i and the next one are a protocol and a number that belong together.
func (l *linter) strayPort(r *rule, i int) bool {
	if i < 0 || i+1 >= len(r.Ports) {
		return false
	}
	exactlyOneHasPort := (r.Ports[i].Port == nil) != (r.Ports[i+1].Port == nil)
	if !exactlyOneHasPort {
		return false
	}
	protocol := i   // the index of the item without a port number
	number := i + 1 // the index of the item with one
	if r.Ports[i].Port != nil {
		protocol, number = number, protocol
	}
	if p := r.ports[protocol].protocol; !p.HasPorts() && !p.IsICMP() {
		return false
	}
	return l.isExplicit(r.owner, r.portPath(protocol), "protocol") && !l.isExplicit(r.owner, r.portPath(number), "protocol")
}

func (l *linter) strayPorts(r *rule) {
	for i := range r.Ports {
		if !l.strayPort(r, i) {
			continue
		}
		whole := r.Ports[i]
		key := "port"
		if whole.Port != nil {
			whole = r.Ports[i+1]
			key = "protocol"
		}
		l.add(r.owner, r.portPath(i+1), checkStray, "two list items: one of them is every port of %s", whole.Protocol).
			fix(`if protocol and port belong together, remove the "- " before %s`, key)
	}
}
