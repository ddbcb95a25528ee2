package identity

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
)

// HostPort is a port of a node that leads to a port of one of its workloads.
type HostPort struct {
	Addr     netip.Addr // the node's address; zero or unspecified means all addresses
	Protocol Protocol
	Port     uint16 // port on the node
	Target   uint16 // port in the workload
	// Published is set for a port that a container engine publishes outside Kubernetes. The egress
	// rules of clients are then evaluated against the workload instead of the node, even for
	// clients on other nodes.
	Published bool
}

func (p HostPort) listensOn(a netip.Addr) bool {
	return !p.Addr.IsValid() || p.Addr.IsUnspecified() || Normal(p.Addr) == a
}

// hostPort is an item in the tree of host ports. A published port is stored twice: under its node and under allNodes.
type hostPort struct {
	node string
	HostPort
	workload *Workload
}

// allNodes is the tree key for the published ports of all nodes. It cannot collide with a node name.
const allNodes = "\x00"

func newHostPortTree() tree[hostPort] {
	return newTree(func(a, b hostPort) bool {
		order := cmp.Or(
			strings.Compare(a.node, b.node),
			cmp.Compare(a.Protocol, b.Protocol),
			cmp.Compare(a.Port, b.Port),
			strings.Compare(a.workload.ID, b.workload.ID),
			a.Addr.Compare(b.Addr),
		)
		return order < 0
	})
}

// updateHostPorts applies changed workloads to the tree of host ports.
func (v *View) updateHostPorts(changes []Change) {
	eachPort := func(w *Workload, do func(hostPort) (hostPort, bool)) {
		if w == nil || w.HostNetwork {
			return
		}
		for _, p := range w.HostPorts {
			do(hostPort{v.NodeNameOf(w), p, w})
			if p.Published {
				do(hostPort{allNodes, p, w})
			}
		}
	}
	for _, c := range changes {
		eachPort(c.Before, items(v.hostPorts).Delete)
		eachPort(c.After, items(v.hostPorts).ReplaceOrInsert)
	}
}

// eachHostPort visits the host ports of a node in order, starting at a protocol and port, until do returns false.
func (v *View) eachHostPort(node string, protocol Protocol, port uint16, do func(hostPort) bool) {
	if items(v.hostPorts).Len() > 0 {
		from := hostPort{node, HostPort{Protocol: protocol, Port: port}, &Workload{}}
		items(v.hostPorts).AscendGreaterOrEqual(from, func(x hostPort) bool { return x.node == node && do(x) })
	}
}

// hostPortBackends lists the workloads behind a host port of a node, and reports whether one of them published it.
func (v *View) hostPortBackends(node string, key VIPKey) (out []Backend, published bool) {
	v.eachHostPort(node, key.Protocol, key.Port, func(x hostPort) bool {
		if x.Protocol != key.Protocol || x.Port != key.Port {
			return false
		}
		w := x.workload
		// A remote container's addresses may be valid only on its own node, in which case they are not known here.
		addrsUnknown := x.Published && !w.Local
		if x.listensOn(key.Addr) && (addrsUnknown || w.hasFamily(key.Addr.Is4())) {
			out = append(out, Backend{w, x.Target})
			published = published || x.Published
		}
		return true
	})
	return slices.Compact(out), published
}

// HasPublishedPorts reports whether any workload has a published port.
func (v *View) HasPublishedPorts() (found bool) {
	v.eachHostPort(allNodes, 0, 0, func(hostPort) bool {
		found = true
		return false
	})
	return found
}
