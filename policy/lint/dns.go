package lint

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// dnsPorts are the ports on which cluster resolvers listen: the standard one, OpenShift's and
// Gardener's.
var dnsPorts = []int32{53, 5353, 8053}

// onlyDNS reports whether the rule allows only ports of resolvers.
func (r *rule) onlyDNS() bool {
	return !slices.ContainsFunc(r.ports, func(p ports) bool { return !p.isDNS() })
}

// isDNS reports whether p is a single UDP or TCP port of dnsPorts.
func (p ports) isDNS() bool {
	single := !p.every && p.name == "" && p.low == p.high
	udpOrTCP := p.protocol == identity.UDP || p.protocol == identity.TCP
	return single && udpOrTCP && slices.Contains(dnsPorts, p.low)
}

// reachDNS reports whether a list of ports includes a resolver port for the protocol.
func (l *linter) reachDNS(protocol identity.Protocol, list []ports) bool {
	return slices.ContainsFunc(l.dnsPorts, func(n int32) bool { return singlePort(protocol, n).within(list) })
}

// opensDNS reports whether a rule may be meant to allow DNS over a protocol: it names the port, or allows all ports of
// peers that may include a resolver.
func (l *linter) opensDNS(r *rule, protocol identity.Protocol) bool {
	if r.dir != policy.Egress || r.Action != policy.ActionAllow || r.tier() == policy.BaselineTier {
		return false
	}
	namesDNS := func(p ports) bool { return p.protocol == protocol && strings.Contains(p.name, "dns") }
	if slices.ContainsFunc(r.ports, namesDNS) {
		return true
	}
	if !l.reachDNS(protocol, r.ports) {
		return false
	}
	// A range of at most 100 ports around the DNS port counts as naming it.
	narrowRange := func(p ports) bool { return !p.every && p.high-p.low < 100 && l.reachDNS(protocol, []ports{p}) }
	return slices.ContainsFunc(r.ports, narrowRange) || slices.ContainsFunc(r.peers, l.mayResolve)
}

// clusterDNS is an example workload with the conventional labels of the cluster's resolvers.
var clusterDNS = &identity.Workload{
	Namespace:       "kube-system",
	Labels:          identity.Labels{"k8s-app": "kube-dns"},
	NamespaceLabels: identity.Labels{nameLabel: "kube-system"},
}

// mayResolve reports whether a peer may include a DNS resolver.
func (l *linter) mayResolve(p peer) bool {
	switch p.kind {
	case anyPeer, policy.PeerService:
		return true
	case policy.PeerPods:
		return !p.narrowed && (p.pods.match(clusterDNS) || slices.ContainsFunc(l.resolvers, p.pods.match))
	case policy.PeerNetwork:
		return p.name == policy.NetworkDNS || p.name == policy.NetworkCluster || p.name == policy.NetworkWorld
	case policy.PeerIPBlock:
		if p.narrowed {
			return false
		}
		return p.isWorld() || (l.view != nil && slices.ContainsFunc(l.view.KnownResolvers(), p.contains))
	}
	return false
}

// dnsRules indexes the rules that allow DNS queries.
type dnsRules struct {
	byPolicy    map[*policy.Policy][]*rule
	byNamespace map[string][]*rule
	cluster     []*rule // rules of cluster-wide policies
}

// learnDNS finds the resolvers, their ports and the rules that allow DNS.
func (l *linter) learnDNS() {
	l.dnsPorts = dnsPorts
	if l.view != nil {
		l.learnResolvers()
	}
	l.dnsRules = dnsRules{byPolicy: map[*policy.Policy][]*rule{}, byNamespace: map[string][]*rule{}}
	for _, r := range l.rules {
		switch {
		case !l.opensDNS(r, identity.UDP) && !l.opensDNS(r, identity.TCP):
			continue
		case clusterWide(r.owner):
			l.dnsRules.cluster = append(l.dnsRules.cluster, r)
		default:
			l.dnsRules.byNamespace[r.owner.Namespace] = append(l.dnsRules.byNamespace[r.owner.Namespace], r)
		}
		l.dnsRules.byPolicy[r.owner] = append(l.dnsRules.byPolicy[r.owner], r)
	}
}

func (l *linter) learnResolvers() {
	var backendPorts []int32
	for _, a := range l.view.KnownResolvers() {
		for _, b := range l.view.Backends(identity.VIPKey{Addr: a, Protocol: identity.UDP, Port: 53}) {
			backendPorts = append(backendPorts, int32(b.Port))
		}
	}
	if len(backendPorts) > 0 {
		slices.Sort(backendPorts)
		l.dnsPorts = slices.Compact(backendPorts)
	}
	servesDNS := func(c identity.ContainerPort) bool {
		return c.Protocol == identity.UDP && (c.Port == 53 || slices.Contains(backendPorts, int32(c.Port)))
	}
	for _, w := range l.view.Workloads {
		if slices.ContainsFunc(w.Ports, servesDNS) {
			l.resolvers = append(l.resolvers, w)
		}
	}
}

// anyDNSRule reports whether test returns true for any DNS rule that may apply to the policy's
// workloads. It tries the policy's own rules first, and returns true once the comparison limit is
// reached.
func (l *linter) anyDNSRule(p *policy.Policy, test func(*rule) bool) bool {
	for _, list := range [][]*rule{l.dnsRules.byPolicy[p], l.dnsRules.cluster, l.dnsRules.byNamespace[p.Namespace]} {
		for _, r := range list {
			if !l.countPair() {
				return true
			}
			if isRelevant(r.owner, p) && test(r) {
				return true
			}
		}
	}
	return false
}

// dns reports workloads with isolated egress that need DNS but are not allowed to use it.
func (l *linter) dns(p *policy.Policy) {
	if !p.Isolates(policy.Egress) || !slices.ContainsFunc(p.Spec.Egress, needsNames) {
		return
	}
	subject := subjectOf(p)
	allowed := func(protocol identity.Protocol) bool {
		return l.anyDNSRule(p, func(r *rule) bool { return l.opensDNS(r, protocol) && subject.within(r.subject) })
	}
	if !allowed(identity.UDP) {
		if l.view == nil || !l.eachMayQuery(p, subject) {
			l.reportNoDNS(p)
		}
		return
	}
	if !allowed(identity.TCP) {
		port := l.dnsPorts[0]
		l.add(p, "spec.egress", checkDNSTCP, "DNS is allowed over UDP only; large responses need TCP").
			fix("add {protocol: TCP, port: %d} beside UDP/%d", port, port)
	}
}

// reportNoDNS reports a policy that does not allow DNS. It is only a note if the daemon's built-in rule does.
func (l *linter) reportNoDNS(p *policy.Policy) {
	port := l.dnsPorts[0]
	configKnown := l.view != nil && l.options.Strict
	f := l.add(p, "spec.egress", checkDNS, "egress is isolated and no rule lets the workloads query a resolver (UDP and TCP port %d)",
		port)
	if !p.Native() {
		f.fix("add an egress rule with ports: [{protocol: UDP, port: %d}, {protocol: TCP, port: %d}]", port, port)
		if configKnown && !l.view.NoDNS {
			f.as(Note)
		}
		return
	}
	const nativeFix = "add - {to: [{network: dns}], ports: [{protocol: UDP, port: %d}, {protocol: TCP, port: %d}]}; %s"
	if configKnown && l.view.NoDNS {
		f.fix(nativeFix, port, port, "allowDNS is false in this daemon's configuration")
	} else {
		f.fix(nativeFix, port, port, "Bulkhead's own allowDNS, on by default, does the same").as(Note)
	}
}

// deniesDNS reports a Deny rule that includes the cluster's resolvers, unless it denies everything.
func (l *linter) deniesDNS(r *rule) {
	if r.dir != policy.Egress || r.Action != policy.ActionDeny {
		return
	}
	deniesEverything := len(r.Peers) == 0 && len(r.Ports) == 0
	if deniesEverything || !singlePort(identity.UDP, l.dnsPorts[0]).within(r.ports) {
		return
	}
	includesResolver := func(p peer) bool {
		return !p.isNetwork(policy.NetworkWorld) && p.kind != policy.PeerService && l.mayResolve(p)
	}
	allowsEarlier := func(other *rule) bool {
		return other.before(r) && l.opensDNS(other, identity.UDP) && r.subject.within(other.subject)
	}
	if slices.ContainsFunc(r.peers, includesResolver) && !l.anyDNSRule(r.owner, allowsEarlier) {
		l.add(r.owner, r.path(), checkDNSDenied, "the rule also denies queries to the cluster's resolvers, so name resolution fails").
			fix("allow UDP and TCP port %d to them in a rule with higher precedence, or remove them from its peers", l.dnsPorts[0])
	}
}

// needsNames reports whether a rule allows peers that are usually called by their names.
func needsNames(r policy.Rule) bool {
	if r.Action != policy.ActionAllow {
		return false
	}
	return len(r.Peers) == 0 || slices.ContainsFunc(r.Peers, calledByName)
}

// calledByName reports whether clients usually find a peer through DNS.
func calledByName(x policy.Peer) bool {
	//exhaustive:enforce
	switch x.Kind() {
	case policy.PeerPods, policy.PeerService, policy.PeerDNSName:
		return true
	case policy.PeerNetwork:
		return x.Network != policy.NetworkNode && x.Network != policy.NetworkMetadata
	case policy.PeerIPBlock, policy.PeerNodes, policy.PeerAPIServer, policy.PeerAddressGroup, policy.PeerNone:
	}
	return false
}

// eachMayQuery reports whether some rule allows DNS for each selected workload.
func (l *linter) eachMayQuery(p *policy.Policy, subject pods) bool {
	selected, _ := l.matching(subject)
	for _, w := range selected {
		if !l.anyDNSRule(p, func(r *rule) bool { return l.opensDNS(r, identity.UDP) && r.subject.match(w) }) {
			return false
		}
	}
	return len(selected) > 0
}
