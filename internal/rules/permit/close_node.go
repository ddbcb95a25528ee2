package permit

import (
	"errors"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ErrOpenNode means that a call from a workload's own node stops only once a policy has allowNode: false. Its text
// ends a sentence in the words of the platform.
var ErrOpenNode = errors.New("until a policy has allowNode: false")

// NodeCall returns the call from a service's own node, or from all nodes, to one of its ports.
func NodeCall(view *identity.View, server *identity.Workload, port identity.ContainerPort, fromAll bool) Call {
	c := Call{Client: End{Peer: policy.Peer{Network: policy.NetworkNode}}, Protocol: port.Protocol, Port: port.Port}
	if fromAll {
		c.Client = allNodes()
	}
	c.Server = EndOf(view, identity.Peer{Kind: identity.Pod, Workload: server}, 0, nil)
	return c
}

// CloseNode writes allowNode: false into the own policy of a service, or else into a separate one. It returns that
// policy's key.
func (w *Writer) CloseNode(service *identity.Workload) (policy.Key, error) {
	s := &side{subject: service, direction: policy.Ingress}
	if len(w.universe.Of(service.Service)) == 0 {
		w.universe.Include(service)
	}
	isOpen := func(p *effect.Party) bool { return len(w.setOf(s).Selecting(p.Workload, policy.Ingress)) == 0 }
	if slices.ContainsFunc(w.universe.Of(service.Service), isOpen) {
		return policy.Key{}, errors.New("no policy isolates its ingress")
	}

	next := w.separate(s, service.Service.Name+" node", 0)
	if own := (&rework{Writer: w, start: w.draft}).home(s, policy.KindPolicy); own != nil {
		next = withComments(own)
	}
	next.Spec.NoNode = true
	return next.Key(), w.put(next)
}

// nodeShadowSuffix follows the service in the name of a [Writer.NodeShadow].
const nodeShadowSuffix = "-close-node"

// NodeShadow returns the shadow that tries [Writer.CloseNode] with rules for some calls.
func (w *Writer) NodeShadow(service *identity.Workload, calls []Call) policy.Policy {
	p := policy.Policy{Kind: policy.KindPolicy, Namespace: service.Namespace, Shadow: true}
	p.Name = w.freeName(p.Key(), service.Service.Name+nodeShadowSuffix, nil)
	p.Spec = policy.Spec{PodSelector: *w.selectorOf(service), NoIsolation: true, NoNode: true}
	for _, c := range calls {
		rule := policy.Rule{Peers: []policy.Peer{c.Client.Peer}, Ports: []policy.Port{policy.PortNumber(c.Protocol, c.Port)}}
		p.Spec.Ingress = append(p.Spec.Ingress, rule)
	}
	p.Spec.Ingress = policytext.Join(p.Spec.Ingress)
	return p
}

// IsNodeShadow reports whether p, which may be nil, has the form of [Writer.NodeShadow].
func IsNodeShadow(p *policy.Policy) bool {
	return p != nil && p.Kind == policy.KindPolicy && p.Spec.NoNode && p.Spec.NoIsolation && len(p.Spec.Egress) == 0 && !policytext.IsSeparate(p)
}

// HasNodeShadowName reports whether p is named like a [Writer.NodeShadow], which tells it from a user's shadow of that form.
func HasNodeShadowName(p *policy.Policy) bool { return strings.Contains(p.Name, nodeShadowSuffix) }
