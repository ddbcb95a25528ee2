package reach

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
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
	addrs   []netip.Addr         // addresses of the first member; at most one per family is used
	node    string               // the node name, if the class is a node
	sides   [2]*sides            // the compiled policy under each of the two sets
	// These report whether a side differs between the sets.
	egressChanged, ingressChanged bool
}

// sides is the compiled policy of a class's first member.
type sides struct {
	policy.Sides
	egress, ingress *table
}

// workloads groups workloads into classes. It skips host-network workloads and those without an address.
func (v *vocabulary) workloads() []*class {
	var out []*class
	bySignature := map[string]*class{}
	services := behindOf(v.view, v.services)
	servicesBefore := behindOf(v.before, v.services)
	for _, w := range v.view.Workloads {
		if w.HostNetwork || len(w.Addrs) == 0 {
			continue
		}
		key := v.signature(w, services)
		if v.before != v.view {
			key += v.signature(v.before.Workload(w.ID), servicesBefore)
		}
		c := bySignature[key]
		if c == nil {
			c = &class{name: w.Service.String(), addrs: w.Addrs}
			bySignature[key] = c
			out = append(out, c)
		}
		c.members = append(c.members, w)
	}
	return out
}

// behindOf maps each workload to the Services that select it, among those that policies name.
func behindOf(view *identity.View, services map[policy.ServiceRef]bool) map[*identity.Workload][]string {
	out := map[*identity.Workload][]string{}
	for ref := range services {
		for _, w := range view.Behind(ref.Namespace, ref.Name) {
			out[w] = append(out[w], ref.Namespace+"/"+ref.Name)
		}
	}
	for _, names := range out {
		slices.Sort(names)
	}
	return out
}

// signature encodes all attributes of a workload that policies depend on. It includes the service, because changes are
// reported per service.
func (v *vocabulary) signature(w *identity.Workload, behind map[*identity.Workload][]string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%q %q", w.Namespace, w.Service.Name)
	if v.podKeys[identity.ServiceAccountLabel] {
		fmt.Fprintf(&b, " %q", w.ServiceAccount)
	}
	write := func(keys map[string]bool, labels identity.Labels) {
		for _, k := range slices.Sorted(maps.Keys(keys)) {
			if value, has := labels[k]; has {
				fmt.Fprintf(&b, " %q=%q", k, value)
			}
		}
		b.WriteByte(';')
	}
	write(v.podKeys, w.Labels)
	write(v.namespaceKeys, w.NamespaceLabels)
	var ports []string
	for _, p := range w.Ports {
		if v.ports[p.Name] {
			ports = append(ports, fmt.Sprintf("%q=%s/%d", p.Name, p.Protocol, p.Port))
		}
	}
	slices.Sort(ports)
	fmt.Fprintf(&b, "%v;%v;", ports, behind[w])
	for _, a := range w.Addrs {
		fmt.Fprintf(&b, "%s ", v.innermost(a))
	}
	return b.String()
}

// others returns the classes that are not pods: nodes, the API server, resolvers, and the remaining addresses
// (see cells).
func (v *vocabulary) others() []*class {
	var out []*class
	nodes := map[string][]netip.Addr{}
	for name := range v.view.Nodes {
		nodes[name] = v.view.NodeOf(&identity.Workload{Node: name})
	}
	for _, w := range v.view.Workloads {
		if w.HostNetwork && w.Node != "" {
			nodes[w.Node] = v.view.NodeOf(w)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		if len(nodes[name]) > 0 {
			out = append(out, &class{name: AnotherNode, addrs: nodes[name], node: name})
		}
	}
	for _, a := range v.view.APIServerSources() {
		if p := v.view.Peer(a); p.Network == identity.APIServerName {
			out = append(out, &class{name: p.Network, addrs: []netip.Addr{a}})
		}
	}
	if len(v.view.Resolvers) > 0 {
		out = append(out, &class{name: DNS, addrs: v.view.Resolvers[:1]})
	}
	return append(out, v.cells()...)
}

// ownedAddrs returns the addresses of workloads, Services, the API server, nodes and resolvers, sorted.
func (v *vocabulary) ownedAddrs() []netip.Prefix {
	owned := make([]netip.Prefix, 0, len(v.view.Workloads)+len(v.view.VIPNames))
	for a := range v.view.Owned() {
		owned = append(owned, identity.Single(a))
	}
	for a := range v.view.VIPNames {
		owned = append(owned, identity.Single(a))
	}
	owned = append(owned, v.view.Network(identity.APIServerName)...)
	for _, addrs := range v.view.AddrsByNode() {
		for _, a := range addrs {
			owned = append(owned, identity.Single(a))
		}
	}
	for _, a := range v.view.Resolvers {
		owned = append(owned, identity.Single(a))
	}
	slices.SortFunc(owned, identity.ComparePrefixes)
	return owned
}

// cells returns a class for each block that policies name. The class stands for the block's addresses that belong to
// neither the cluster nor a smaller block, and has one of them as an example. Blocks without such an address are omitted.
func (v *vocabulary) cells() []*class {
	owned := v.ownedAddrs()
	world := map[netip.Prefix]bool{}
	if v.world {
		for _, p := range v.view.World() {
			world[p] = true
		}
	}
	blocks := v.sortedBlocks()
	var out []*class
	for i, p := range blocks {
		var holes []netip.Prefix
		for j := i + 1; j < len(blocks) && p.Overlaps(blocks[j]); j++ {
			holes = append(holes, blocks[j])
		}
		hasSmallerBlocks := len(holes) > 0
		holes = identity.Union(append(holes, within(owned, p)...))
		free := identity.Subtract(p, holes)
		if len(free) == 0 {
			continue
		}
		c := &class{name: p.String(), addrs: []netip.Addr{hostIn(free)}}
		switch {
		case world[p]:
			c.name = World
		case p.Bits() == 0 && !v.world: // no policy names the world, so all remaining addresses count as the world
			c.name = World
		case p.Bits() == 0:
			c.name = "unassigned addresses"
		case hasSmallerBlocks:
			c.name += " (the rest)"
		}
		if p.Bits() == 0 && len(out) > 0 && out[0].name == c.name {
			out[0].addrs = append(out[0].addrs, c.addrs...) // one class covers the addresses outside all blocks, in both families
			continue
		}
		out = append(out, c)
	}
	return out
}

// within returns the owned addresses that lie in a block.
func within(owned []netip.Prefix, p netip.Prefix) []netip.Prefix {
	from, _ := slices.BinarySearchFunc(owned, p.Addr(), func(o netip.Prefix, a netip.Addr) int { return o.Addr().Compare(a) })
	to := from
	for to < len(owned) && p.Contains(owned[to].Addr()) {
		to++
	}
	return slices.Clone(owned[from:to])
}

// examples are documentation addresses (RFC 5737, RFC 3849), which no cluster uses.
var examples = []netip.Addr{netip.MustParseAddr("203.0.113.1"), netip.MustParseAddr("2001:db8::1")}

// hostIn returns a documentation address if the blocks contain one, and otherwise an address of the
// largest block.
func hostIn(blocks []netip.Prefix) netip.Addr {
	for _, a := range examples {
		if slices.ContainsFunc(blocks, func(p netip.Prefix) bool { return p.Contains(a) }) {
			return a
		}
	}
	best := slices.MinFunc(blocks, func(a, b netip.Prefix) int { return a.Bits() - b.Bits() })
	if best.IsSingleIP() {
		return best.Addr()
	}
	return best.Addr().Next()
}

// perFamily returns the first IPv4 and the first IPv6 address.
func perFamily(addrs []netip.Addr) [2]netip.Addr {
	var out [2]netip.Addr
	for _, a := range addrs {
		if f := family(a); !out[f].IsValid() {
			out[f] = a
		}
	}
	return out
}
