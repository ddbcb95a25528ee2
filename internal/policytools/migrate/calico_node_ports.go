package migrate

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// When a pod calls a node port or host port of its own node, Calico evaluates only the backend, whereas a native rule
// for the node's address applies too. No native rule can avoid that, so the output is evaluated for the inventory.

// reportNodePorts reports the Calico policies whose rule for a node's address changes the verdict of such a call.
func (c *Converter) reportNodePorts(calico []*object) {
	var all []policy.Policy
	origin := map[policy.Key]*object{}
	for _, o := range c.objects {
		for _, p := range o.Policies {
			all = append(all, p)
			origin[p.Key()] = o
		}
	}
	view := c.options.Inventory
	set, err := policy.NewSet(all...)
	if view == nil || len(calico) == 0 || err != nil { // finish has reported invalid output
		return
	}
	reported := map[policy.Key]bool{}
	for _, call := range ownNodeCalls(view, rangesOf(all)) {
		for _, b := range set.EvaluateBackends(view, call, nil) {
			key := b.Egress.By
			if slices.Contains(calico, origin[key]) && !reported[key] && differsFromDirectCall(set, view, call, b) {
				reported[key] = true
				reportNodePort(origin[key], call, b)
			}
		}
	}
}

// differsFromDirectCall reports whether a call through a node's port gets another verdict than a direct call to the
// backend would.
func differsFromDirectCall(set *policy.Set, view *identity.View, call policy.Connection, b policy.BackendDecision) bool {
	if b.Server.Workload == call.Client.Workload || b.Ingress.Verdict != policy.Allow {
		return false
	}
	direct := policy.Connection{Client: call.Client, Server: b.Server, Protocol: call.Protocol, Port: b.Port}
	return b.Egress.Verdict != set.EvaluateSide(view, direct, policy.Egress).Verdict
}

func reportNodePort(o *object, call policy.Connection, b policy.BackendDecision) {
	status := Stricter
	verb := "denies"
	if b.Egress.Verdict == policy.Allow {
		status = Looser
		verb = "allows"
	}
	const format = "a rule that matches %s %s %s to call %s through port %d of its own node, " +
		"where Calico evaluates only the backend; exclude that port from the rule, or add a rule for the backend"
	o.root.get("spec").get("egress").report(status, format, call.Server.Addr, verb, call.Client, b.Server, call.Port)
}

// ownNodeCalls lists the calls of pods to the node ports and host ports of their own nodes. Nodes that have the same
// ports and whose addresses are in the same ranges form a class. Only one pod is listed for each service and class.
func ownNodeCalls(view *identity.View, ranges []netip.Prefix) (out []policy.Connection) {
	type class struct {
		service identity.Service
		node    string
	}
	ports := map[string][]identity.VIPKey{}
	classOf := map[string]string{}
	for name, node := range view.Nodes {
		for _, a := range node.Addrs {
			containing := slices.DeleteFunc(slices.Clone(ranges), func(p netip.Prefix) bool { return !p.Contains(a) })
			classOf[name] += fmt.Sprint(containing)
			for _, key := range view.NodePortsAt(a) {
				ports[name] = append(ports[name], key)
				classOf[name] += fmt.Sprint(key.Protocol, key.Port)
			}
		}
	}
	seen := map[class]bool{}
	for _, w := range view.Workloads {
		podClass := class{w.Service, classOf[w.Node]}
		if w.HostNetwork || len(w.Addrs) == 0 || seen[podClass] {
			continue
		}
		seen[podClass] = true
		for _, key := range ports[w.Node] {
			out = append(out, policy.Connection{
				Client:   identity.Peer{Kind: identity.Pod, Workload: w},
				Server:   view.Peer(key.Addr),
				Protocol: key.Protocol,
				Port:     key.Port,
			})
		}
	}
	return out
}

// rangesOf returns the address ranges of groups and of egress rules.
func rangesOf(policies []policy.Policy) (out []netip.Prefix) {
	for _, p := range policies {
		cidrs := slices.Clone(p.Spec.CIDRs)
		for _, r := range p.Spec.Egress {
			for _, peer := range r.Peers {
				if peer.IPBlock != nil {
					cidrs = append(cidrs, peer.IPBlock.CIDR)
					cidrs = append(cidrs, peer.IPBlock.Except...)
				}
			}
		}
		for _, cidr := range cidrs {
			if prefix, err := netip.ParsePrefix(cidr); err == nil {
				out = append(out, prefix)
			}
		}
	}
	return out
}
