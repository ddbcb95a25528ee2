package lint

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// This file checks rules for traffic whose destination a node rewrites (DNAT).

// nodePortBypass reports an egress Deny for pods that the selected workloads still reach at a port of another node.
func (l *linter) nodePortBypass(s *policy.Set) {
	if l.view == nil || len(l.view.AddrsByNode()) < 2 {
		return
	}
	var exposed []exposure // computed for the first Deny rule; exposures never returns nil
	for _, r := range l.rules {
		if r.dir != policy.Egress || r.Action != policy.ActionDeny {
			continue
		}
		if exposed == nil {
			exposed = l.exposures()
		}
		clients, _ := l.matching(r.subject)
		if i := slices.IndexFunc(clients, func(w *identity.Workload) bool { return len(w.Addrs) > 0 }); i >= 0 {
			l.bypass(s, r, clients[i], exposed)
		}
	}
}

// exposure is a node port or host port together with one of its backends.
type exposure struct {
	key     identity.VIPKey
	backend identity.Backend
}

// exposures lists each node port and host port on up to two nodes. Two are enough to include a node
// other than the client's.
func (l *linter) exposures() []exposure {
	type port struct {
		service  identity.Service
		protocol identity.Protocol
		port     uint16
	}
	out := []exposure{}
	count := map[port]int{}
	nodes := l.view.AddrsByNode()
	add := func(node string, protocol identity.Protocol, number uint16, b identity.Backend) {
		i := slices.IndexFunc(nodes[node], netip.Addr.IsGlobalUnicast)
		p := port{b.Workload.Service, protocol, number}
		if i >= 0 && count[p] < 2 {
			count[p]++
			out = append(out, exposure{identity.VIPKey{Addr: nodes[node][i], Protocol: protocol, Port: number}, b})
		}
	}
	for _, w := range l.view.Workloads {
		for _, p := range w.HostPorts {
			add(l.view.NodeNameOf(w), p.Protocol, p.Port, identity.Backend{Workload: w, Port: p.Target})
		}
	}
	names := slices.Sorted(maps.Keys(nodes))
	for _, s := range l.view.Services {
		for _, p := range s.Ports {
			if p.NodePort == 0 || len(s.Addrs) == 0 {
				continue
			}
			for _, b := range l.view.Backends(identity.VIPKey{Addr: s.Addrs[0], Protocol: p.Protocol, Port: p.Port}) {
				on := names[:2] // nodePortBypass has checked that there are two nodes
				if s.LocalTraffic {
					on = []string{l.view.NodeNameOf(b.Workload)}
				}
				for _, node := range on {
					add(node, p.Protocol, p.NodePort, b)
				}
			}
		}
	}
	return out
}

// bypass reports the first exposed backend that rule r denies to a client, but that the client can reach through a port
// of another node.
func (l *linter) bypass(s *policy.Set, r *rule, client *identity.Workload, exposed []exposure) {
	for _, e := range exposed {
		server := identity.Peer{Kind: identity.Pod, Workload: e.backend.Workload}
		c := policy.Connection{
			Client:   identity.Peer{Kind: identity.Pod, Workload: client},
			Server:   server,
			Protocol: e.key.Protocol,
			Port:     e.backend.Port,
		}
		d := s.EvaluateSide(l.view, c, policy.Egress)
		deniedByRule := d.Verdict != policy.Allow && d.By == r.owner.Key() && d.Index == r.position
		if !deniedByRule {
			continue
		}
		c.Server = l.view.Peer(e.key.Addr)
		c.Port = e.key.Port
		if to := c.Destination(l.view); to.Remote && s.Evaluate(l.view, c).Verdict == policy.Allow {
			l.add(r.owner, r.path(), checkNodePort, "%s still reaches %s at the %s %s/%d of another node, such as %s",
				client.Service, server, to.Path, c.Protocol, c.Port, to.Node).
				fix("also deny `remoteNodes: {}` on %s/%d, or restrict the ingress of %s", c.Protocol, c.Port, server)
			return
		}
	}
}

// GKE's documentation tells users to allow the address to which the node redirects metadata requests, because GKE's
// policy engine filters after that translation.
var (
	gkeMetadataProxy = netip.MustParsePrefix("169.254.169.252/32")
	gkeMetadata      = netip.MustParsePrefix("169.254.169.254/32")
)

// metadataRedirect reports a rule for GKE's metadata proxy, unless its policy also names the metadata server.
func (l *linter) metadataRedirect(r *rule, path string, block netip.Prefix) {
	if r.dir != policy.Egress || block != gkeMetadataProxy {
		return
	}
	for _, other := range l.rules {
		sibling := other.owner == r.owner && other.dir == r.dir && other.Action == r.Action
		if sibling && slices.ContainsFunc(other.peers, includesGKEMetadata) && httpPort.within(other.ports) {
			return
		}
	}
	l.add(r.owner, path, checkTranslated,
		"GKE redirects metadata requests to %s after they have left the pod, so this peer does not match them", block.Addr()).
		fix("add a rule for %s on TCP/80, and on TCP/8080 if this rule has port 987", gkeMetadata)
}

func includesGKEMetadata(p peer) bool {
	if p.kind == policy.PeerIPBlock {
		return covered(gkeMetadata, p.ranges)
	}
	return p.isNetwork(policy.NetworkMetadata)
}
