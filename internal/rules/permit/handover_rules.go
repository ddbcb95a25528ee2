package permit

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// candidate is some rules of a NetworkPolicy that may allow a connection.
type candidate struct {
	rules    []policy.Rule
	reason   reasons.Reason
	isCopy   bool                 // of an active rule
	wider    bool                 // they allow more than the active rules, or have addresses that may change
	services []*identity.Workload // that their peers are meant to select
}

// candidates returns the ways to allow an end of a connection, the best first. A copy of the active rule is preferred to a
// rule for the call alone, because it also covers the other ports of a range and the other clients of a network.
func (h *Handover) candidates(s *side, c policy.Connection, active policy.SideDecision) (out []candidate) {
	key := identity.VIPKey{Addr: c.Server.Addr, Protocol: c.Protocol, Port: c.Port}
	if s.direction == policy.Egress && (active.Rule == policy.BuiltInDNS || h.View.IsLookupBy(s.subject, key)) {
		out = append(out, h.resolverRules(s.subject))
	}
	if p := h.permanent.Find(active.By); p != nil && active.Index < len(p.Rules(s.direction)) {
		out = append(out, h.copies(s, p, p.Rules(s.direction)[active.Index])...)
	}
	for _, call := range CallsOf(h.View, c) {
		for _, end := range call.sides() {
			if end.direction == s.direction {
				out = append(out, h.ruleFor(end)...)
			}
		}
	}

	// Among the rules that allow the connection, an exact one wins.
	isWider := map[bool]int{true: 1}
	slices.SortStableFunc(out, func(a, b candidate) int { return isWider[a.wider] - isWider[b.wider] })
	return out
}

// copies returns each part of an active rule as a NetworkPolicy has it.
func (h *Handover) copies(s *side, p *policy.Policy, rule policy.Rule) (out []candidate) {
	// The rule of a shared policy would become a wide one of the service, and outlast the narrowing of its source.
	isOwn := p.Namespace != "" && h.selectsOnly(p, s.subject)
	losesExceptions := h.Leaving && slices.ContainsFunc(h.about(s), func(other *policy.Policy) bool {
		return slices.ContainsFunc(other.Rules(s.direction), func(r policy.Rule) bool { return r.Action == policy.ActionDeny })
	})

	table := reasons.Of(p)
	for _, part := range policytext.Parts(rule) {
		x := reasons.Split(s.direction, part)[0]
		copied := candidate{reason: table.Permission(s.direction, x.Peer, x.Port), isCopy: true}
		plain := policy.Rule{Peers: part.Peers, Ports: part.Ports}
		ofPods := x.Peer != nil && x.Peer.Kind() == policy.PeerPods
		if x.Peer != nil && !ofPods {
			plain.Peers, copied.wider = h.addressesOf(s, *x.Peer)
			if len(plain.Peers) == 0 {
				continue
			}
		}
		if (isOwn || h.Leaving && !ofPods) && isPortable(s.direction, plain) {
			copied.rules, copied.wider = []policy.Rule{plain}, copied.wider || losesExceptions
			out = append(out, copied)
		}
	}
	return out
}

// isPortable reports whether a NetworkPolicy can express a rule.
func isPortable(d policy.Direction, r policy.Rule) bool {
	p := policy.Policy{Kind: policy.KindNetworkPolicy, Namespace: policy.DefaultNamespace, Name: "probe"}
	policytext.SetRules(&p, d, []policy.Rule{r})
	return len(expressible(p).Rules(d)) > 0
}

// ruleFor returns the rule for just the call of a side, if there is one.
func (h *Handover) ruleFor(s *side) []candidate {
	var x candidate
	rule := policy.Rule{Ports: s.rule.Ports}
	switch other := s.other.Workload; {
	case other != nil:
		rule.Peers, x.wider = h.podsOf(s.subject, other)
		x.services = []*identity.Workload{other}
	case s.direction == policy.Egress:
		rule.Peers, x.wider = h.addressesOf(s, s.other.Peer)
	case h.Leaving: // an outside client that was seen stands for more than its address
		rule.Peers, _ = h.addressesOf(s, s.other.Peer)
		x.wider = true
	}
	if len(rule.Peers) == 0 {
		return nil
	}
	x.rules = []policy.Rule{rule}
	return []candidate{x}
}

// resolverRules returns the rules that replace the built-in one for DNS. Engines decide a Service by its backends.
func (h *Handover) resolverRules(client *identity.Workload) candidate {
	x := candidate{reason: reasons.Reason{Basis: api.BasisInferred, Name: "dns"}}
	add := func(peers []policy.Peer, protocol identity.Protocol, port uint16) {
		rule := policy.Rule{Peers: peers, Ports: []policy.Port{policy.PortNumber(protocol, port)}}
		if len(peers) > 0 {
			x.rules = append(x.rules, policytext.Minus([]policy.Rule{rule}, x.rules)...)
		}
	}

	for _, addr := range h.View.ResolversOf(client) {
		for _, protocol := range []identity.Protocol{identity.UDP, identity.TCP} {
			backends := h.View.Backends(identity.VIPKey{Addr: addr, Protocol: protocol, Port: identity.DNSPort})
			if len(backends) == 0 {
				add(hostBlocks(addr), protocol, identity.DNSPort)
			}
			for _, b := range backends {
				if !b.Known() || b.Workload.HostNetwork {
					add(hostBlocks(b.Workload.Addrs...), protocol, b.Port)
					continue
				}
				peers, wider := h.podsOf(client, b.Workload)
				add(peers, protocol, b.Port)
				x.services, x.wider = append(x.services, b.Workload), x.wider || wider
			}
		}
	}
	x.rules = policytext.Join(x.rules)
	return x
}

// plainSelector returns a selector for the service of a workload without derived labels, and whether it matches no other.
func (w *Writer) plainSelector(workload *identity.Workload) (selector metav1.LabelSelector, exact bool) {
	if usual := *w.selectorOf(workload); !identity.UsesDerivedLabel(usual) {
		return usual, true
	}
	if selector, exact = w.View.SelectorOf(workload.Service, w.View.LabelOrder); exact {
		return selector, true
	}

	// A label whose value has ever changed is in no such selector. If it now has the name of the service, that is
	// taken as lasting; any other value may be that of one release.
	order := w.View.LabelOrder
	if len(order) == 0 {
		order = identity.DefaultLabelOrder
	}
	for _, key := range order {
		p := policy.Policy{Kind: policy.KindNetworkPolicy, Namespace: workload.Namespace}
		p.Spec.PodSelector.MatchLabels = map[string]string{key: workload.Labels[key]}
		differs := func(x *identity.Workload) bool {
			return x.Service == workload.Service && x.Labels[key] != workload.Labels[key]
		}
		isShared := workload.Labels[key] == workload.Service.Name && !slices.ContainsFunc(w.View.In(workload.Namespace), differs)
		if isShared && !w.selectsOthers(&p, workload) {
			return p.Spec.PodSelector, true
		}
	}
	return selector, false
}

// podsOf returns the peer for the service of another workload, if there is one.
func (h *Handover) podsOf(subject, other *identity.Workload) (peers []policy.Peer, wider bool) {
	selector, exact := h.plainSelector(other)
	if !exact && !h.Leaving {
		return nil, false
	}
	peer := policy.Peer{PodSelector: &selector}
	if other.Namespace != subject.Namespace {
		peer.NamespaceSelector = &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: other.Namespace}}
	}
	return []policy.Peer{peer}, !exact
}

// addressesOf returns the blocks for a peer that is not a pod. Only a block is exact: a name needs the whole internet, and
// the addresses of nodes and networks change. Those therefore have no peers until Bulkhead is left.
func (h *Handover) addressesOf(s *side, p policy.Peer) (peers []policy.Peer, wider bool) {
	switch {
	case p.IPBlock != nil: // an external one may gain pods, which [Handover.add] refuses until then
		return []policy.Peer{{IPBlock: p.IPBlock}}, h.Leaving && p.External
	case !h.Leaving:
		return nil, false
	case p.DNSName != "" || p.Network == policy.NetworkWorld:
		return h.internet(), true
	case p.APIServer && s.direction == policy.Ingress:
		return hostBlocks(h.View.APIServerSources()...), true
	case p.APIServer:
		return prefixBlocks(h.View.Network(identity.APIServerName)), true
	case p.NodeSelector != nil || p.Network == policy.NetworkNode:
		return hostBlocks(h.View.NodesWith(func(identity.Labels) bool { return true })...), true
	case p.Service != nil:
		for _, e := range h.View.Endpoints(p.Service.Namespace, p.Service.Name) {
			peers = append(peers, hostBlocks(e.Addr)...)
		}
		return peers, true
	case p.AddressGroup != "":
		if group := h.permanent.Find(policy.Key{Kind: policy.KindAddressGroup, Name: p.AddressGroup}); group != nil {
			for _, cidr := range group.Spec.CIDRs {
				peers = append(peers, policy.Peer{IPBlock: &networkingv1.IPBlock{CIDR: cidr}})
			}
		}
		return peers, false
	}
	return prefixBlocks(h.View.Network(p.Network)), true
}

// internet returns all addresses except those of pods, as far as they are known.
func (h *Handover) internet() (peers []policy.Peer) {
	for _, all := range identity.Everything {
		b := &networkingv1.IPBlock{CIDR: all.String()}
		for _, p := range identity.Union(h.View.PodBlocks) {
			if p.Addr().Is4() == all.Addr().Is4() && p.Bits() > 0 {
				b.Except = append(b.Except, p.String())
			}
		}
		peers = append(peers, policy.Peer{IPBlock: b})
	}
	return peers
}

func hostBlocks(addrs ...netip.Addr) []policy.Peer {
	var prefixes []netip.Prefix
	for _, a := range addrs {
		prefixes = append(prefixes, identity.Single(a))
	}
	return prefixBlocks(prefixes)
}

func prefixBlocks(prefixes []netip.Prefix) (peers []policy.Peer) {
	for _, p := range prefixes {
		peers = append(peers, policy.Peer{IPBlock: &networkingv1.IPBlock{CIDR: p.String()}})
	}
	return peers
}
