package policy

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// A node port or host port on the client's node is evaluated like a Service port (see vip.go), with one difference: all
// rules that match the node's address apply, not only byName matches. Policies written before such ports were evaluated
// by their backends depend on this.

// nodePorts adds the matches for the node ports and host ports at an address.
func (b *builder) nodePorts(matches *lookup, a netip.Addr) {
	server := b.view.Peer(a)
	for _, key := range b.view.NodePortsAt(a) {
		to := b.view.Resolve(b.subject, server, key.Protocol, key.Port)
		if !decidedByBackends(to) || to.Path == identity.ServiceAddress {
			continue
		}
		direct := matches.decide(a, key.Protocol, key.Port, byAddress)
		best := b.backends(matches, key, to, direct)
		// An explicit denial needs an entry even if the verdict is the same, to override DNS name rules.
		newlyExplicit := !best.allow && best.byRule && !direct.byRule
		if best.allow != direct.allow || newlyExplicit {
			b.addPort(key, to.Service, best)
		}
	}
}

// behindNodePort reports whether a node port or host port leads to a workload.
func behindNodePort(v *identity.View, w *identity.Workload) bool {
	found := len(w.HostPorts) > 0
	for _, a := range w.Addrs {
		v.Fronts(identity.Single(a), func(key identity.VIPKey) { found = found || v.HasNodePort(key) })
	}
	return found
}

// changesNodePorts reports whether a change can affect a node port or host port. addrs are the changed addresses,
// including those of the Services in front of them.
func changesNodePorts(d identity.Delta, addrs []netip.Addr, v *identity.View) bool {
	hasHostPorts := func(w *identity.Workload) bool { return w != nil && len(w.HostPorts) > 0 }
	changesHostPorts := func(c identity.Change) bool { return hasHostPorts(c.Before) || hasHostPorts(c.After) }
	exposed := func(a netip.Addr) bool {
		return hasHostPorts(v.Owner(a)) || slices.ContainsFunc(v.PortsOf(a), v.HasNodePort)
	}
	return slices.ContainsFunc(d.Changes, changesHostPorts) ||
		slices.ContainsFunc(d.Backends, hasHostPorts) ||
		slices.ContainsFunc(addrs, exposed)
}

// hostPorts marks the clients whose egress depends on the host ports of a changed workload.
func (f *finder) hostPorts(w *identity.Workload) {
	if w == nil || len(w.HostPorts) == 0 {
		return
	}
	published := func(p identity.HostPort) bool { return p.Published }
	if f.view.IsHere(w) || f.view.HasPublishedPorts() || slices.ContainsFunc(w.HostPorts, published) {
		f.egress = true // any client may be affected
	} else {
		f.nodes = true // only clients on other nodes are affected
	}
}
