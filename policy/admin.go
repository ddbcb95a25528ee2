package policy

import (
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// adminDocument is an AdminNetworkPolicy or BaselineAdminNetworkPolicy of
// policy.networking.k8s.io/v1alpha1. ClusterNetworkPolicy has replaced both kinds.
type adminDocument struct {
	APIVersion string            `json:"apiVersion"`
	Kind       string            `json:"kind"`
	Metadata   metav1.ObjectMeta `json:"metadata"`
	Spec       adminSpec         `json:"spec"`
}

type adminSpec struct {
	Priority *int32         `json:"priority"` // AdminNetworkPolicy only
	Subject  clusterSubject `json:"subject"`
	Ingress  []adminIngress `json:"ingress,omitempty"`
	Egress   []adminEgress  `json:"egress,omitempty"`
}

type adminIngress struct {
	Name   string               `json:"name,omitempty"`
	Action string               `json:"action"`
	From   []clusterIngressPeer `json:"from"`
	Ports  []adminPort          `json:"ports,omitempty"`
}

type adminEgress struct {
	Name   string              `json:"name,omitempty"`
	Action string              `json:"action"`
	To     []clusterEgressPeer `json:"to"`
	Ports  []adminPort         `json:"ports,omitempty"`
}

type adminPort struct {
	PortNumber *adminPortNumber `json:"portNumber,omitempty"`
	NamedPort  string           `json:"namedPort,omitempty"`
	PortRange  *adminPortRange  `json:"portRange,omitempty"`
}

type adminPortNumber struct {
	Protocol *string `json:"protocol"`
	Port     int32   `json:"port"`
}

type adminPortRange struct {
	Protocol *string `json:"protocol,omitempty"`
	Start    int32   `json:"start"`
	End      int32   `json:"end"`
}

// maxAdminItems is the maximum length of each list in the v1alpha1 API.
const maxAdminItems = 100

// baselineName is the only name that the API allows for a BaselineAdminNetworkPolicy.
const baselineName = "default"

var (
	adminActions    = []actionName{{"Allow", ActionAllow}, {"Deny", ActionDeny}, {"Pass", ActionPass}}
	baselineActions = []actionName{{"Allow", ActionAllow}, {"Deny", ActionDeny}}
)

// fromAdmin converts an AdminNetworkPolicy or BaselineAdminNetworkPolicy to a Policy in the
// corresponding tier.
func fromAdmin(d *adminDocument) (Policy, *converter) {
	c := &converter{places: map[string]string{}}
	p := c.clusterPolicy(d.Kind, &d.Metadata)
	p.Spec.Tier = AdminTier
	tierName := "Admin"
	actions := adminActions
	if d.Kind == KindBaselineAdminNetworkPolicy {
		p.Spec.Tier = BaselineTier
		tierName = "Baseline"
		p.Spec.Priority = MaxPriority
		actions = baselineActions
		if d.Metadata.Name != baselineName && d.Metadata.Name != "" {
			c.add("metadata.name", "name %q: there is one %s, and its name is %s", shorten(d.Metadata.Name), d.Kind, baselineName)
		}
		if d.Spec.Priority != nil {
			c.add("spec.priority", "a %s has no priority", d.Kind)
		}
	} else {
		p.Spec.Priority = c.requiredPriority(d.Spec.Priority)
	}
	const warning = "%s is the older kind; it is read as a %s of tier %s with priority %d; " +
		"bulkhead policy convert --format clusternetworkpolicy writes that"
	p.Warnings = append(p.Warnings, fmt.Sprintf(warning, d.Kind, KindClusterNetworkPolicy, tierName, p.Spec.Priority))
	c.subject(&p, d.Spec.Subject)
	c.items("spec.ingress", "ingress rules", len(d.Spec.Ingress), 0, maxAdminItems)
	c.items("spec.egress", "egress rules", len(d.Spec.Egress), 0, maxAdminItems)
	for i, r := range d.Spec.Ingress {
		rulePath := fmt.Sprintf("spec.ingress[%d]", i)
		rule := Rule{Name: r.Name, Action: c.action(rulePath+".action", r.Action, actions)}
		c.ingressPeers(&rule, rulePath, r.From, maxAdminItems)
		c.adminPorts(&rule, rulePath, r.Ports)
		p.Spec.Ingress = append(p.Spec.Ingress, rule)
	}
	for i, r := range d.Spec.Egress {
		rulePath := fmt.Sprintf("spec.egress[%d]", i)
		rule := Rule{Name: r.Name, Action: c.action(rulePath+".action", r.Action, actions)}
		c.egressPeers(&rule, rulePath, r.To, maxAdminItems)
		c.adminPorts(&rule, rulePath, r.Ports)
		p.Spec.Egress = append(p.Spec.Egress, rule)
	}
	return p, c
}

func (c *converter) adminPorts(rule *Rule, rulePath string, in []adminPort) {
	c.items(rulePath+".ports", "ports", len(in), 0, maxAdminItems)
	for i, x := range in {
		itemPath := fmt.Sprintf("%s.ports[%d]", rulePath, i)
		set := 0
		if n := x.PortNumber; n != nil {
			set++
			number := intstr.FromInt32(n.Port)
			protocol := c.adminProtocol(itemPath+".portNumber", n.Protocol)
			c.putPort(rule, rulePath, itemPath, Port{Protocol: protocol, Port: &number}, "portNumber.port", "portNumber.port")
		}
		if r := x.PortRange; r != nil {
			set++
			protocol := c.adminProtocol(itemPath+".portRange", r.Protocol)
			c.ranged(rule, rulePath, itemPath, protocol, clusterPortRange{r.Start, r.End}, "portRange")
		}
		if x.NamedPort != "" {
			set++
			c.namedPorts(rule, rulePath, itemPath, x.NamedPort, "namedPort")
		}
		if set != 1 {
			c.add(itemPath, "%d kinds of port in one; want exactly one of portNumber, portRange or namedPort", set)
		}
	}
}

func (c *converter) adminProtocol(path string, name *string) identity.Protocol {
	return c.protocol(path+".protocol", name, kubernetesProtocols)
}
