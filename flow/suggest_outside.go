package flow

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// fewAddresses is up to how many outside addresses of one service at one port are kept apart, in the graph
// and in policy. More of them are the internet.
const fewAddresses = 8

// peerEnds are the peers that an edge asks a rule for: mostly the one that it names.
//
// What the internet reaches is published, so that it is for everybody. A host that was asked for by name
// is that name.
func (s *suggester) peerEnds(e *Edge, dir policy.Direction, few func(*Edge) bool) []End {
	end := peerEnd(e, dir)
	switch {
	case end.Kind == identity.Pod && s.isShared(e, dir):
		return []End{everyPod}
	case end.Kind != identity.World || s.apart(end):
		return []End{end}
	case dir == policy.Ingress:
		if isPublic(end.Addr) || !few(e) {
			return []End{{}}
		}
		return []End{end}
	}
	if isOutsideName(end.Name) {
		return []End{end}
	}
	var out []End
	for _, name := range e.NameList() {
		if isOutsideName(name) {
			out = append(out, End{Kind: identity.World, Name: name})
		}
	}
	if len(out) > 0 {
		return out
	}
	if end.Addr.IsValid() && few(e) {
		return []End{end}
	}
	return []End{{}}
}

// fewOutside tells whether the outside addresses at an edge's port are few enough to be written one by one.
func (s *suggester) fewOutside(svc identity.Service, dir policy.Direction) func(*Edge) bool {
	n := map[ports]int{}
	for _, e := range s.edgesOf(svc, dir) {
		if end := peerEnd(e, dir); end.Kind == identity.World && !s.apart(end) && len(e.NameList()) == 0 {
			n[ports{e.Protocol, e.Port}]++
			if !end.Addr.IsValid() {
				n[ports{e.Protocol, e.Port}] += fewAddresses
			}
		}
	}
	return func(e *Edge) bool { return n[ports{e.Protocol, e.Port}] <= fewAddresses }
}

// apart says that an address is named like the world's, as nobody claims it, but is not part of
// what policies call the world: it can only be written by itself.
func (s *suggester) apart(e End) bool {
	return e.Addr.IsValid() && (!s.view.InWorld(e.Addr) || slices.ContainsFunc(s.view.Neighbourhoods(), func(p netip.Prefix) bool { return p.Contains(e.Addr) }))
}

// carrierNAT is shared address space of providers, private to all others (RFC 6598).
var carrierNAT = netip.MustParsePrefix("100.64.0.0/10")

// isPublic says that an address is one of the internet's. The zero address stands for many of them.
func isPublic(a netip.Addr) bool {
	return !a.IsValid() || a.IsGlobalUnicast() && !a.IsPrivate() && !carrierNAT.Contains(a)
}

// isOutsideName says whether a DNS name is that of a host outside of the cluster. Names of Services and
// names without a dot mean what the cluster says.
func isOutsideName(name string) bool {
	return strings.Contains(name, ".") && !strings.HasSuffix(name, ".svc") && !strings.HasSuffix(name, ".cluster.local")
}

// addrsOf lists the addresses that an edge's peer was seen to have.
func addrsOf(e *Edge, dir policy.Direction) (out []netip.Addr) {
	if a := peerEnd(e, dir).Addr; a.IsValid() {
		return []netip.Addr{a}
	}
	for _, it := range e.Addrs.Items {
		out = append(out, it.What)
	}
	return out
}

// hostPeer writes an outside host by its name, or by addresses where the format knows no names.
func (s *suggester) hostPeer(n need) ([]policy.Peer, string) {
	if s.Format == Native {
		return []policy.Peer{{DNSName: n.peer.Name}}, ""
	}
	if found := single(n.addrs); len(found) == 1 {
		return blocks(found), fmt.Sprintf("%s, by its observed address, because NetworkPolicy does not support DNS names.", n.peer.Name)
	}
	return s.internet(), fmt.Sprintf("%s, whose address changes: NetworkPolicy does not support DNS names, so this is the whole internet.", n.peer.Name)
}

// internet is every address outside of the cluster.
func (s *suggester) internet() []policy.Peer {
	if s.Format == Native {
		return []policy.Peer{{Network: policy.NetworkWorld}}
	}
	var peers []policy.Peer
	for _, all := range identity.Everything {
		b := &networkingv1.IPBlock{CIDR: all.String()}
		for _, p := range identity.Union(s.view.PodBlocks) {
			if p.Addr().Is4() == all.Addr().Is4() && p.Bits() > 0 {
				b.Except = append(b.Except, p.String())
			}
		}
		if all.Addr().Is4() || len(b.Except) > 0 || s.hasIPv6() {
			peers = append(peers, policy.Peer{IPBlock: b})
		}
	}
	return peers
}

func (s *suggester) hasIPv6() bool {
	return slices.ContainsFunc(s.view.Workloads, func(w *identity.Workload) bool { return slices.ContainsFunc(w.Addrs, netip.Addr.Is6) })
}
