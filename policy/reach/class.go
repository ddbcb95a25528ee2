package reach

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Names of ends that are not services.
const (
	World       = "world"
	OwnNode     = "node"         // the node of the other end
	AnotherNode = "another node" // any other node
	DNS         = "dns"
)

// class is a group of workloads that no policy of the two sets distinguishes, or an end that is not
// a workload.
type class struct {
	name    string               // a service name, one of the constants above, or a CIDR block
	members []*identity.Workload // empty if it is not a workload
	addrs   [2]netip.Addr        // of the first member, by family
	node    string               // the node name, if the class is a node

	egress, ingress *end
}

// classify groups workloads into classes, and returns those of each party. It skips host-network workloads and those
// without an address.
func (d *differ) classify() map[*effect.Party][]*class {
	type key struct {
		parties  [2]*effect.Party
		families [2]bool
	}
	byKey := map[key]*class{}
	byParty := map[*effect.Party][]*class{}
	for _, w := range d.view.Workloads {
		if w.HostNetwork || len(w.Addrs) == 0 {
			continue
		}
		addrs := perFamily(w.Addrs)
		k := key{families: [2]bool{addrs[0].IsValid(), addrs[1].IsValid()}}
		for set, u := range d.universes {
			k.parties[set] = u.Include(d.versionOf(w, set))
		}

		c := byKey[k]
		if c == nil {
			c = &class{name: w.Service.String(), addrs: addrs}
			byKey[k] = c
			d.workloads = append(d.workloads, c)
			for _, p := range slices.Compact(k.parties[:]) {
				byParty[p] = append(byParty[p], c)
			}
		}
		c.members = append(c.members, w)
		d.members[c.name]++
	}
	return byParty
}

// versionOf returns a workload as one of the sets sees it.
func (d *differ) versionOf(w *identity.Workload, set int) *identity.Workload {
	if set == oldSet {
		return d.before.Workload(w.ID)
	}
	return w
}

// hosts returns the classes of the nodes, the API server and the resolvers.
func (d *differ) hosts() (out []*class) {
	nodes := map[string][]netip.Addr{}
	for name := range d.view.Nodes {
		nodes[name] = d.view.NodeOf(&identity.Workload{Node: name})
	}
	for _, w := range d.view.Workloads {
		if w.HostNetwork && w.Node != "" {
			nodes[w.Node] = d.view.NodeOf(w)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		if len(nodes[name]) > 0 {
			out = append(out, &class{name: AnotherNode, addrs: perFamily(nodes[name]), node: name})
		}
	}

	for _, a := range d.view.APIServerSources() {
		if p := d.view.Peer(a); p.Network == identity.APIServerName {
			out = append(out, &class{name: p.Network, addrs: perFamily([]netip.Addr{a})})
		}
	}
	if len(d.view.Resolvers) > 0 {
		out = append(out, &class{name: DNS, addrs: perFamily(d.view.Resolvers[:1])})
	}
	return out
}

// outside returns a class for the world, and for each block that policies name.
func (d *differ) outside(hosts []*class) (out []*class) {
	var podRanges []netip.Prefix
	if slices.ContainsFunc(slices.Concat(d.sets[oldSet].Policies(), d.sets[newSet].Policies()), matchesPodRanges) {
		podRanges = slices.Concat(d.view.Cluster(), d.view.PodRanges())
	}
	parties := d.universes[newSet].Outside(podRanges)
	hasSmaller := map[*effect.Party]bool{}
	for _, p := range parties {
		hasSmaller[p.Parent] = true
	}

	for _, p := range parties {
		c := &class{name: p.Name, addrs: perFamily(p.Addrs)}
		switch {
		case p.Kind == effect.World:
		case hasSmaller[p]:
			c.name += " (the rest)"
		case strings.Contains(p.Name, "/"):
		case slices.ContainsFunc(hosts, func(h *class) bool { return slices.Contains(h.addrs[:], p.Addrs[0]) }):
			continue
		default:
			c.name = identity.Single(p.Addrs[0]).String()
		}
		out = append(out, c)
	}
	return out
}

// matchesPodRanges reports whether a policy can treat the unused addresses of pods differently from the world.
func matchesPodRanges(p *policy.Policy) bool {
	return slices.ContainsFunc(slices.Concat(p.Spec.Ingress, p.Spec.Egress), func(r policy.Rule) bool {
		return slices.ContainsFunc(r.Peers, func(peer policy.Peer) bool {
			return peer.NamespaceSelector != nil || peer.External || peer.Network == policy.NetworkCluster
		})
	})
}

// nameFor returns the name of c relative to w: OwnNode if c is the node that w runs on.
func (c *class) nameFor(w *identity.Workload) string {
	if c.node != "" && c.node == w.Node {
		return OwnNode
	}
	return c.name
}

// perFamily returns the first IPv4 and the first IPv6 address.
func perFamily(addrs []netip.Addr) (out [2]netip.Addr) {
	for _, a := range slices.Backward(addrs) {
		if a.Is4() {
			out[0] = a
		} else {
			out[1] = a
		}
	}
	return out
}
