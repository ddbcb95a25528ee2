package lint

import (
	"net/netip"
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
	return !slices.ContainsFunc(r.ports, func(p ports) bool {
		return p.name != "" || p.every || p.low != p.high || !slices.Contains(dnsPorts, p.low) || p.protocol != identity.UDP && p.protocol != identity.TCP
	})
}

// reachDNS reports whether in includes a resolver port for the protocol.
func (l *linter) reachDNS(protocol identity.Protocol, in []ports) bool {
	return slices.ContainsFunc(l.dnsPorts, func(n int32) bool { return ports{protocol: protocol, low: n, high: n}.within(in) })
}

// opensDNS reports whether a rule may be meant to allow DNS over a protocol: it names the port, or allows all ports of
// peers that may include a resolver.
func (l *linter) opensDNS(r *rule, protocol identity.Protocol) bool {
	if r.dir != policy.Egress || r.Action != policy.ActionAllow || r.of.Spec.Tier == policy.BaselineTier {
		return false
	}
	if slices.ContainsFunc(r.ports, func(p ports) bool {
		return p.protocol == protocol && strings.Contains(p.name, "dns")
	}) {
		return true
	}
	if !l.reachDNS(protocol, r.ports) {
		return false
	}
	narrow := slices.ContainsFunc(r.ports, func(p ports) bool { return !p.every && p.high-p.low < 100 && l.reachDNS(protocol, []ports{p}) })
	return narrow || slices.ContainsFunc(r.peers, l.mayResolve)
}

// clusterDNS is an example workload with the conventional labels of the cluster's resolvers.
var clusterDNS = &identity.Workload{
	Namespace: "kube-system", Labels: identity.Labels{"k8s-app": "kube-dns"}, NamespaceLabels: identity.Labels{nameLabel: "kube-system"},
}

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
		return p.isWorld() || l.view != nil && slices.ContainsFunc(l.view.KnownResolvers(), func(a netip.Addr) bool {
			return slices.ContainsFunc(p.ranges, func(x netip.Prefix) bool { return x.Contains(a) })
		})
	}
	return false
}

// dnsRules indexes the rules that allow DNS queries.
type dnsRules struct {
	of      map[*policy.Policy][]*rule
	spaces  map[string][]*rule // by namespace
	cluster []*rule            // rules of cluster-wide policies
}

func (l *linter) learnDNS() {
	l.dnsPorts = dnsPorts
	if l.view != nil {
		var known []int32
		for _, a := range l.view.KnownResolvers() {
			for _, b := range l.view.Backends(identity.VIPKey{Addr: a, Protocol: identity.UDP, Port: 53}) {
				known = append(known, int32(b.Port))
			}
		}
		if slices.Sort(known); len(known) > 0 {
			l.dnsPorts = slices.Compact(known)
		}
		l.resolvers = slices.DeleteFunc(slices.Clone(l.view.Workloads), func(w *identity.Workload) bool {
			return !slices.ContainsFunc(w.Ports, func(c identity.ContainerPort) bool {
				return c.Protocol == identity.UDP && (c.Port == 53 || slices.Contains(known, int32(c.Port)))
			})
		})
	}
	l.dnsRules = dnsRules{of: map[*policy.Policy][]*rule{}, spaces: map[string][]*rule{}}
	for _, r := range l.rules {
		switch {
		case !l.opensDNS(r, identity.UDP) && !l.opensDNS(r, identity.TCP):
			continue
		case clusterWide(r.of):
			l.dnsRules.cluster = append(l.dnsRules.cluster, r)
		default:
			l.dnsRules.spaces[r.of.Namespace] = append(l.dnsRules.spaces[r.of.Namespace], r)
		}
		l.dnsRules.of[r.of] = append(l.dnsRules.of[r.of], r)
	}
}

// anyDNSRule reports whether test returns true for any DNS rule that may apply to the policy's
// workloads. It tries the policy's own rules first, and returns true once the comparison limit is
// reached.
func (l *linter) anyDNSRule(p *policy.Policy, test func(*rule) bool) bool {
	for _, list := range [][]*rule{l.dnsRules.of[p], l.dnsRules.cluster, l.dnsRules.spaces[p.Namespace]} {
		for _, r := range list {
			if l.pairs++; l.pairs > l.options.Bound || isRelevant(r.of, p) && test(r) {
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
	lets := func(protocol identity.Protocol) bool {
		return l.anyDNSRule(p, func(r *rule) bool { return l.opensDNS(r, protocol) && subject.within(r.subject) })
	}
	udp := lets(identity.UDP)
	port := l.dnsPorts[0]
	if l.view != nil && !udp && l.eachMayQuery(p, subject) {
		return
	}
	switch {
	case !udp:
		f := l.add(p, "spec.egress", checkDNS, "egress is isolated and no rule lets the workloads query a resolver (UDP and TCP port %d)", port)
		if p.Native() {
			daemon := "Bulkhead's own allowDNS, on by default, does the same"
			if l.view != nil && l.options.Strict && l.view.NoDNS {
				daemon = "allowDNS is false in this daemon's configuration"
			}
			f.fix("add - {to: [{network: dns}], ports: [{protocol: UDP, port: %d}, {protocol: TCP, port: %d}]}; %s", port, port, daemon)
			if l.view == nil || !l.options.Strict || !l.view.NoDNS {
				f.as(Note)
			}
		} else {
			f.fix("add an egress rule with ports: [{protocol: UDP, port: %d}, {protocol: TCP, port: %d}]", port, port)
			if l.view != nil && l.options.Strict && !l.view.NoDNS { // the built-in rule allows DNS
				f.as(Note)
			}
		}
	case !lets(identity.TCP):
		l.add(p, "spec.egress", checkDNSTCP, "DNS is allowed over UDP only; large responses need TCP").fix("add {protocol: TCP, port: %d} beside UDP/%d", port, port)
	}
}

// deniesDNS reports a Deny rule that includes the cluster's resolvers, unless it denies everything.
func (l *linter) deniesDNS(r *rule) {
	asked := ports{protocol: identity.UDP, low: l.dnsPorts[0], high: l.dnsPorts[0]}
	if r.dir != policy.Egress || r.Action != policy.ActionDeny || !asked.within(r.ports) || len(r.Peers)+len(r.Ports) == 0 {
		return
	}
	if !slices.ContainsFunc(r.peers, func(p peer) bool {
		return (p.kind != policy.PeerNetwork || p.name != policy.NetworkWorld) && p.kind != policy.PeerService && l.mayResolve(p)
	}) {
		return
	}
	if !l.anyDNSRule(r.of, func(first *rule) bool {
		return first.before(r) && l.opensDNS(first, identity.UDP) && r.subject.within(first.subject)
	}) {
		l.add(r.of, r.path(), checkDNSDenied, "the rule also denies queries to the cluster's resolvers, so name resolution fails").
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
	found, _ := l.matching(subject)
	for _, w := range found {
		if !l.anyDNSRule(p, func(r *rule) bool { return l.opensDNS(r, identity.UDP) && r.subject.match(w) }) {
			return false
		}
	}
	return len(found) > 0
}
