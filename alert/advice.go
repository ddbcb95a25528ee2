package alert

import (
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// explain suggests the "bulkhead explain" command for an edge, and returns it.
func (a *Alert) explain(k flow.Key) string {
	protocol := strings.ToLower(k.Protocol.String())
	call := command.Call{Client: k.Client.String(), Server: k.Server.String(), Protocol: protocol, Port: k.Port}
	return a.Suggest(command.Explain(call.Shown(a.show)), advice.Inspect)
}

// fixOf returns the addition to a policy that allows a connection at the end that isolates it. The text
// contains a YAML rule if one line is enough, and otherwise the explain command.
func (a *Alert) fixOf(c *Case, k flow.Key, dir policy.Direction, side policy.SideDecision) string {
	peer := c.Client
	end := k.Client
	peersKey := "from"
	svc := k.Server.Service
	if dir == policy.Egress {
		peer = c.Server
		end = k.Server
		peersKey = "to"
		svc = k.Client.Service
		if len(c.Backends) > 0 {
			peer = identity.Peer{Kind: identity.Pod, Workload: c.Backends[0].Workload}
		}
	}
	where := "a policy that selects " + a.show(svc.String())
	if side.Narrow != "" { // adding the rule to a policy for all pods would open all of them, so prefer one with a selector
		where = "policy " + a.policyName(side.Narrow)
	}
	selector := peerYAML(peer, end, svc.Namespace)
	if selector == "" || !k.Protocol.HasPorts() {
		return "allow it in " + where + "; details: " + a.explain(k)
	}
	return fmt.Sprintf("add to %s of %s: - {%s: [%s], ports: [{protocol: %s, port: %d}]}",
		dir, where, peersKey, selector, k.Protocol, k.Port)
}

// peerYAML returns the YAML peer that selects e in a policy of the given namespace, or "" if there
// is none.
func peerYAML(p identity.Peer, e flow.End, namespace string) string {
	if _, isNode := identity.NodeName(e.Name); isNode && e.Kind == identity.Network {
		return "{nodes: {}}"
	}
	if e == (flow.End{Kind: identity.Network, Name: identity.APIServerName}) {
		return "{apiServer: true}"
	}
	switch e.Kind {
	case identity.Node, identity.Resolver, identity.Network: // only native policies support named networks
		return fmt.Sprintf("{network: %s}", quote.YAML(e.String()))
	case identity.World:
		if e.Addr.IsValid() {
			return fmt.Sprintf("{ipBlock: {cidr: %s/%d}}", e.Addr, e.Addr.BitLen())
		}
	case identity.Pod:
		ns := ""
		if e.Service.Namespace != namespace {
			ns = fmt.Sprintf("namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %s}}, ", quote.YAML(e.Service.Namespace))
		}
		if l := serviceLabel(p.Workload, e.Service.Name); l != "" {
			return fmt.Sprintf("{%spodSelector: {matchLabels: {%s}}}", ns, l)
		}
	}
	return ""
}

// serviceLabel returns the label of w whose value is the service name, such as "app: web", or "".
func serviceLabel(w *identity.Workload, name string) string {
	if w == nil {
		return ""
	}
	for _, key := range identity.DefaultLabelOrder {
		if w.Labels[key] == name {
			return key + ": " + quote.YAML(name)
		}
	}
	return ""
}
