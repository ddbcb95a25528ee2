package kube

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/subnet"
)

// DefaultNode is the node assigned to pods that do not specify one.
const DefaultNode = "node1"

// Missing addresses are assigned from these blocks, or from the next free ones of the same length.
var (
	nodeBlock4 = netip.MustParsePrefix("10.200.0.0/24")
	nodeBlock6 = netip.MustParsePrefix("fd00:200::/64")
	podBlock4  = netip.MustParsePrefix("10.244.0.0/16")
	podBlock6  = netip.MustParsePrefix("fd00:244::/64")

	serviceBlock4 = netip.MustParsePrefix("10.96.0.0/16")
	serviceBlock6 = netip.MustParsePrefix("fd00:96::/112")
)

const (
	maxBlocks           = 4096   // limits the search for a free block
	maxAssignedServices = 60_000 // this many Services fit into one block of Service addresses
)

// Complete adds what a running cluster would have and the files lack: the pods of Deployments and other controllers, a
// node for every pod, and an IPv4 and an IPv6 address for every node, running pod and Service without one.
//
// Node addresses start at 10.200.0.0/24 and fd00:200::/64. The pods of each node get a block of their own, starting at
// 10.244.1.0/24 and fd00:244::/64. Service addresses start at 10.96.0.0/16 and fd00:96::/112.
//
// It returns a joined error if two running pods have the same address, or if all addresses of a node belong to pods.
func (inv *Inventory) Complete() error {
	if err := inv.makePods(); err != nil {
		return err
	}
	c := &completer{inv: inv, owner: map[netip.Addr]string{}}
	for i := range inv.Workloads {
		w := &inv.Workloads[i]
		w.Node = cmp.Or(w.Node, DefaultNode)
		if _, known := inv.Nodes[w.Node]; !known {
			inv.Nodes[w.Node] = identity.NodeInfo{}
		}
		if phase := inv.Pods[i].Status.Phase; phase != corev1.PodSucceeded && phase != corev1.PodFailed {
			c.running = append(c.running, w)
		}
	}
	c.removePodAddrs()
	if err := c.reserveExisting(); err != nil {
		return err
	}
	return errors.Join(c.assignNodeAddrs(), c.assignPodAddrs(), c.assignServiceAddrs())
}

// assignServiceAddrs assigns an IPv4 and an IPv6 address to each Service that would get a cluster IP in a real cluster.
func (c *completer) assignServiceAddrs() error {
	if len(c.inv.needsAddr) == 0 {
		return nil
	}
	v4, ok4 := subnet.Free(serviceBlock4, maxBlocks, c.owner)
	v6, ok6 := subnet.Free(serviceBlock6, maxBlocks, c.owner)
	if !ok4 || !ok6 || len(c.inv.needsAddr) > maxAssignedServices {
		return fmt.Errorf("services: no free block for %d of them from %s and %s on",
			len(c.inv.needsAddr), serviceBlock4, serviceBlock6)
	}
	n := 1
	for i := range c.inv.Services {
		if s := &c.inv.Services[i]; c.inv.needsAddr[s.Namespace+"/"+s.Name] {
			s.ClusterIPs = []netip.Addr{subnet.Nth(v4, n), subnet.Nth(v6, n)}
			s.Addrs = slices.Concat(s.ClusterIPs, s.Addrs)
			n++
		}
	}
	c.inv.needsAddr = nil
	return nil
}

// completer assigns missing addresses and records the owner of each address.
type completer struct {
	inv     *Inventory
	running []*identity.Workload
	owner   map[netip.Addr]string
}

// take records the owner of an address. It returns an error if the address has another owner.
func (c *completer) take(a netip.Addr, owner string) error {
	if other, taken := c.owner[a]; taken && other != owner {
		return fmt.Errorf("%s: address %s: %s has it too; a pod that has ended must say so in status.phase", owner, a, other)
	}
	c.owner[a] = owner
	return nil
}

// removePodAddrs removes pod addresses from the address lists of nodes, which may include them, as on AWS. A node that
// would have no address left is unchanged.
func (c *completer) removePodAddrs() {
	isPodAddr := map[netip.Addr]bool{}
	for _, w := range c.running {
		for _, a := range w.Addrs {
			if !w.HostNetwork {
				isPodAddr[a] = true
			}
		}
	}
	for name, n := range c.inv.Nodes {
		n.Addrs = slices.DeleteFunc(slices.Clone(n.Addrs), func(a netip.Addr) bool { return isPodAddr[a] })
		if len(n.Addrs) > 0 {
			c.inv.Nodes[name] = n
		}
	}
}

// reserveExisting records the addresses that the files specify.
func (c *completer) reserveExisting() error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(c.inv.Nodes)) {
		for _, a := range c.inv.Nodes[name].Addrs {
			errs = append(errs, c.take(a, "node "+name))
		}
	}
	for _, w := range c.running {
		owner := "pod " + w.Namespace + "/" + w.Name
		if w.HostNetwork {
			owner = "node " + w.Node
		}
		for _, a := range w.Addrs {
			errs = append(errs, c.take(a, owner))
		}
	}
	for _, s := range c.inv.Services {
		for _, a := range s.Addrs {
			if _, taken := c.owner[a]; !taken { // an external address may be a node's own
				c.owner[a] = "service " + s.Namespace + "/" + s.Name
			}
		}
	}
	return errors.Join(errs...)
}

// assignNodeAddrs assigns addresses to the nodes without any: those of their host-network pods, or else the next ones of a
// free block.
func (c *completer) assignNodeAddrs() error {
	lan4, ok4 := subnet.Free(nodeBlock4, maxBlocks, c.owner)
	lan6, ok6 := subnet.Free(nodeBlock6, maxBlocks, c.owner)
	if !ok4 || !ok6 {
		return fmt.Errorf("nodes: no free block from %s and %s on", nodeBlock4, nodeBlock6)
	}
	hostNetworkAddrs := map[string][]netip.Addr{}
	for _, w := range c.running {
		if w.HostNetwork {
			hostNetworkAddrs[w.Node] = append(hostNetworkAddrs[w.Node], w.Addrs...)
		}
	}
	a4 := lan4.Addr()
	a6 := lan6.Addr()
	for _, name := range slices.Sorted(maps.Keys(c.inv.Nodes)) {
		a4 = a4.Next()
		a6 = a6.Next()
		n := c.inv.Nodes[name]
		if len(n.Addrs) > 0 {
			continue
		}
		n.Addrs = ordered.Addrs(hostNetworkAddrs[name])
		if len(n.Addrs) == 0 {
			n.Addrs = []netip.Addr{a4, a6}
		}
		c.inv.Nodes[name] = n
		for _, a := range n.Addrs {
			if err := c.take(a, "node "+name); err != nil {
				return err
			}
		}
	}
	return nil
}

// assignPodAddrs assigns an address of each family to the running pods without any. A host-network pod gets those of its
// node. As in a cluster, each node has its own block of each family.
func (c *completer) assignPodAddrs() error {
	for i, node := range slices.Sorted(maps.Keys(c.inv.Nodes)) {
		var pods []*identity.Workload
		for _, w := range c.running {
			if w.Node != node || len(w.Addrs) > 0 {
				continue
			}
			if w.HostNetwork {
				w.Addrs = onePerFamily(c.inv.Nodes[node].Addrs)
			} else {
				pods = append(pods, w)
			}
		}
		if len(pods) == 0 {
			continue
		}
		start := podBlockOf(i, len(pods))
		v4, ok4 := subnet.Free(start, maxBlocks, c.owner)
		v6, ok6 := subnet.Free(podBlock6, maxBlocks, c.owner)
		if !ok4 || !ok6 {
			return fmt.Errorf("node %s: no free block for %d pods from %s and %s on", node, len(pods), start, podBlock6)
		}
		for j, w := range pods {
			offset := j + 2 // skip the first address of the block and the gateway
			w.Addrs = []netip.Addr{subnet.Nth(v4, offset), subnet.Nth(v6, offset)}
			for _, a := range w.Addrs {
				if err := c.take(a, "pod "+w.Namespace+"/"+w.Name); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// podBlockOf returns the preferred IPv4 block of the node with an index: its own /24, enlarged until the pods fit.
func podBlockOf(nodeIndex, pods int) netip.Prefix {
	const reserved = 3 // the first address, the last one and the gateway
	length := nodeBlock4.Bits()
	blockSize := 1 << (32 - length)
	first := subnet.Nth(podBlock4, (nodeIndex+1)*blockSize)
	for 1<<(32-length) < pods+reserved {
		length--
	}
	return netip.PrefixFrom(first, length).Masked()
}

// onePerFamily returns the first address of each family.
func onePerFamily(addrs []netip.Addr) []netip.Addr {
	var out []netip.Addr
	for _, a := range addrs {
		if !slices.ContainsFunc(out, func(b netip.Addr) bool { return a.Is4() == b.Is4() }) {
			out = append(out, a)
		}
	}
	return out
}
