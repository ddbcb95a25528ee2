package query

import (
	"cmp"
	"reflect"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// explain records the reason for a rule that allows a connection between w and other. peer is the rule's peer.
func (c *alertChange) explain(dir policy.Direction, w *identity.Workload, other identity.Peer, peer policy.Peer, e alert.Edge) {
	name := cmp.Or(peer.DNSName, flow.EndOf(other).String())
	seen := api.Connection{Client: name, Server: w.Service.String(), Protocol: e.Protocol.String(), Port: e.Port}
	if dir == policy.Egress {
		seen.Client, seen.Server = seen.Server, seen.Client
	}
	r := api.ProposedRule{
		Service:   w.Service.String(),
		Direction: dir.String(),
		Basis:     api.BasisAccepted,
		Peer:      name,
		Ports:     []string{flow.PortName(e.Protocol, e.Port)},
		Evidence:  []api.Connection{seen},
	}
	switch {
	case peer.NodeSelector != nil:
		r.Basis = api.BasisWider
		r.Reason = "nodes"
		r.Text = "The rule selects a group of nodes, because nodes are replaced."
	case peer.PodSelector != nil && !c.isExact(other.Workload.Service):
		r.Basis = api.BasisWider
		r.Reason = "shared-labels"
		r.Text = "The rule allows all pods with " + metav1.FormatLabelSelector(peer.PodSelector) + ", which other services have too."
	}
	if !slices.ContainsFunc(c.out.Reasons, func(o api.ProposedRule) bool { return reflect.DeepEqual(o, r) }) {
		c.out.Reasons = append(c.out.Reasons, r)
	}
}

func (c *alertChange) isExact(s identity.Service) bool {
	_, exact := c.view.SelectorOf(s, nil)
	return exact
}
