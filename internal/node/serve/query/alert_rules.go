package query

import (
	"reflect"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/alerting"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/policyedit"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/explain"
)

// alertRules are the rules that one policy receives in one direction.
type alertRules struct {
	to    policy.Policy // for a new policy, all fields except the rules
	isNew bool
	dir   policy.Direction
	rules []policy.Rule
}

// allow adds a rule to a policy that selects only this service, or to a new one.
func (c *alertChange) allow(dir policy.Direction, w *identity.Workload, other identity.Peer, e alert.Edge) {
	target := alertRules{to: c.newPolicy(w, w.Service.Name+"-"+c.id), isNew: true, dir: dir}
	for _, p := range c.set.Selecting(w, dir) {
		if c.canExpress(p, other, e) && !c.selectsOthers(p, w, dir) && takesRules(p, dir) {
			target = alertRules{to: *p, dir: dir}
			break
		}
	}
	peer := c.peerRule(&target.to, dir, other, e)
	c.add(target, policy.Rule{
		Peers: []policy.Peer{peer},
		Ports: []policy.Port{policy.PortNumber(e.Protocol, e.Port)},
	})
	c.explain(dir, w, other, peer, e)
}

// newPolicy returns a native policy without rules that selects the service of w.
func (c *alertChange) newPolicy(w *identity.Workload, name string) policy.Policy {
	return policy.Policy{
		Kind:      policy.KindPolicy,
		Namespace: w.Namespace,
		Name:      name,
		Spec:      policy.Spec{PodSelector: c.selecting(w)},
	}
}

// selectsOthers reports whether a policy also selects other services.
func (c *alertChange) selectsOthers(p *policy.Policy, w *identity.Workload, dir policy.Direction) bool {
	s := p.Spec.PodSelector
	if len(s.MatchLabels)+len(s.MatchExpressions) == 0 { // it selects all pods
		return true
	}
	candidates := slices.Concat(c.view.In(w.Namespace), c.past)
	return slices.ContainsFunc(candidates, func(o *identity.Workload) bool {
		return o.Service != w.Service && slices.Contains(c.set.Selecting(o, dir), p)
	})
}

// takesRules reports whether a rule can be inserted into the text of a policy, which flow style may prevent.
func takesRules(p *policy.Policy, dir policy.Direction) bool {
	_, err := policyedit.Add(p.Text, string(p.Kind), p.Namespace, p.Name, dir.String(), "- {}\n")
	return err == nil
}

// deny adds a Deny rule to a new policy. That policy does not isolate the workload, so other traffic is not affected.
func (c *alertChange) deny(dir policy.Direction, w *identity.Workload, other identity.Peer, e alert.Edge) {
	target := alertRules{to: c.newPolicy(w, alerting.BlockPrefix+c.id), isNew: true, dir: dir}
	e.Name = "" // only Allow rules may have DNS names
	c.add(target, policy.Rule{
		Action: policy.ActionDeny,
		Peers:  []policy.Peer{c.peerRule(&target.to, dir, other, e)},
		Ports:  []policy.Port{policy.PortNumber(e.Protocol, e.Port)},
	})
}

// add adds a rule to the part with the policy and direction of target, which it creates if necessary.
func (c *alertChange) add(target alertRules, r policy.Rule) {
	i := slices.IndexFunc(c.parts, func(p alertRules) bool { return p.to.Key() == target.to.Key() && p.dir == target.dir })
	if i < 0 {
		i = len(c.parts)
		c.parts = append(c.parts, target)
	}
	c.parts[i].merge(r)
}

// merge adds a rule, so that there is one rule for all peers of one port.
func (p *alertRules) merge(r policy.Rule) {
	i := slices.IndexFunc(p.rules, func(o policy.Rule) bool { return reflect.DeepEqual(o.Ports, r.Ports) })
	if i < 0 {
		p.rules = append(p.rules, r)
		return
	}
	rule := &p.rules[i]
	for _, peer := range r.Peers { // several alerts may be about one edge
		if !slices.ContainsFunc(rule.Peers, func(o policy.Peer) bool { return reflect.DeepEqual(o, peer) }) {
			rule.Peers = append(rule.Peers, peer)
		}
	}
}

// selecting selects the workloads of a service in a native policy, as generated policies do.
func (c *alertChange) selecting(w *identity.Workload) metav1.LabelSelector {
	return c.view.NativeSelectorOf(w.Service, nil)
}

// canExpress reports whether the kind of a policy can express a rule for the other end of an edge.
func (c *alertChange) canExpress(p *policy.Policy, other identity.Peer, e alert.Edge) bool {
	if p.Kind == policy.KindPolicy {
		return true
	}
	if p.Kind != policy.KindNetworkPolicy || !e.Protocol.HasPorts() {
		return false
	}
	w := other.Workload
	return w == nil || w.HostNetwork || !identity.UsesDerivedLabel(c.selecting(w))
}

// peerRule returns a peer for the other end that the kind of the policy supports.
func (c *alertChange) peerRule(p *policy.Policy, dir policy.Direction, other identity.Peer, e alert.Edge) policy.Peer {
	native := p.Kind == policy.KindPolicy
	namedNetwork := other.Kind == identity.Node || other.Kind == identity.Resolver || other.Kind == identity.Network
	switch {
	case other.Workload != nil && !other.Workload.HostNetwork:
		s := c.selecting(other.Workload)
		out := policy.Peer{PodSelector: &s}
		if other.Workload.Namespace != p.Namespace {
			labels := map[string]string{"kubernetes.io/metadata.name": other.Workload.Namespace}
			out.NamespaceSelector = &metav1.LabelSelector{MatchLabels: labels}
		}
		return out
	case other.Kind == identity.Network && c.view.Networks[other.Network] == nil: // another node or the API server
		if host, ok := explain.HostPeer(c.view, other.Addr, e.Port); ok && native {
			return host
		}
	case native && namedNetwork:
		return policy.Peer{Network: other.String()}
	case native && dir == policy.Egress && e.Name != "":
		return policy.Peer{DNSName: e.Name}
	}
	return policy.Peer{IPBlock: &networkingv1.IPBlock{CIDR: identity.Single(other.Addr).String()}}
}
