package policy

import (
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// clusterDocument is a ClusterNetworkPolicy of policy.networking.k8s.io/v1alpha2 or v1beta1, which are identical. The
// types are declared here because upstream's module (sigs.k8s.io/network-policy-api) needs newer versions of Go and of
// the Kubernetes modules.
type clusterDocument struct {
	APIVersion string            `json:"apiVersion"`
	Kind       string            `json:"kind"`
	Metadata   metav1.ObjectMeta `json:"metadata"`
	Spec       clusterSpec       `json:"spec"`
}

type clusterSpec struct {
	Tier     string           `json:"tier"`
	Priority *int32           `json:"priority"`
	Subject  clusterSubject   `json:"subject"`
	Ingress  []clusterIngress `json:"ingress,omitempty"`
	Egress   []clusterEgress  `json:"egress,omitempty"`
}

type clusterSubject struct {
	Namespaces *metav1.LabelSelector `json:"namespaces,omitempty"`
	Pods       *clusterPods          `json:"pods,omitempty"`
}

type clusterPods struct {
	NamespaceSelector metav1.LabelSelector `json:"namespaceSelector"`
	PodSelector       metav1.LabelSelector `json:"podSelector"`
}

type clusterIngress struct {
	Name      string               `json:"name,omitempty"`
	Action    string               `json:"action"`
	From      []clusterIngressPeer `json:"from"`
	Protocols []clusterProtocol    `json:"protocols,omitempty"`
}

type clusterEgress struct {
	Name      string              `json:"name,omitempty"`
	Action    string              `json:"action"`
	To        []clusterEgressPeer `json:"to"`
	Protocols []clusterProtocol   `json:"protocols,omitempty"`
}

type clusterIngressPeer struct {
	Namespaces *metav1.LabelSelector `json:"namespaces,omitempty"`
	Pods       *clusterPods          `json:"pods,omitempty"`
}

type clusterEgressPeer struct {
	Namespaces  *metav1.LabelSelector `json:"namespaces,omitempty"`
	Pods        *clusterPods          `json:"pods,omitempty"`
	Nodes       *metav1.LabelSelector `json:"nodes,omitempty"`
	Networks    []string              `json:"networks,omitempty"`
	DomainNames []string              `json:"domainNames,omitempty"`
}

type clusterProtocol struct {
	TCP                  *clusterPorts `json:"tcp,omitempty"`
	UDP                  *clusterPorts `json:"udp,omitempty"`
	SCTP                 *clusterPorts `json:"sctp,omitempty"`
	DestinationNamedPort string        `json:"destinationNamedPort,omitempty"`
}

type clusterPorts struct {
	DestinationPort *clusterPort `json:"destinationPort,omitempty"`
}

type clusterPort struct {
	Number *int32            `json:"number,omitempty"`
	Range  *clusterPortRange `json:"range,omitempty"`
}

type clusterPortRange struct {
	Start int32 `json:"start"`
	End   int32 `json:"end"`
}

// maxClusterItems is the API's limit for the rules of a direction and for each list in a rule.
const maxClusterItems = 25

var (
	clusterTiers   = map[string]Tier{"Admin": AdminTier, "Baseline": BaselineTier}
	clusterActions = []actionName{{"Accept", ActionAllow}, {"Deny", ActionDeny}, {"Pass", ActionPass}}
)

// fromCluster converts a decoded ClusterNetworkPolicy to a Policy.
func fromCluster(d *clusterDocument) (Policy, *converter) {
	c := &converter{places: map[string]string{}}
	p := c.clusterPolicy(KindClusterNetworkPolicy, &d.Metadata)
	tier, ok := clusterTiers[d.Spec.Tier]
	if !ok {
		c.add("spec.tier", "%s", wantOneOf("tier", d.Spec.Tier, []string{"Admin", "Baseline"}))
		tier = AdminTier
	}
	p.Spec.Tier = tier
	p.Spec.Priority = c.requiredPriority(d.Spec.Priority)
	c.subject(&p, d.Spec.Subject)
	c.items("spec.ingress", "ingress rules", len(d.Spec.Ingress), 0, maxClusterItems)
	c.items("spec.egress", "egress rules", len(d.Spec.Egress), 0, maxClusterItems)
	for i, r := range d.Spec.Ingress {
		rulePath := fmt.Sprintf("spec.ingress[%d]", i)
		rule := Rule{Name: r.Name, Action: c.action(rulePath+".action", r.Action, clusterActions)}
		c.ingressPeers(&rule, rulePath, r.From, maxClusterItems)
		c.protocols(&rule, rulePath, r.Protocols)
		p.Spec.Ingress = append(p.Spec.Ingress, rule)
	}
	for i, r := range d.Spec.Egress {
		rulePath := fmt.Sprintf("spec.egress[%d]", i)
		rule := Rule{Name: r.Name, Action: c.action(rulePath+".action", r.Action, clusterActions)}
		c.egressPeers(&rule, rulePath, r.To, maxClusterItems)
		c.protocols(&rule, rulePath, r.Protocols)
		p.Spec.Egress = append(p.Spec.Egress, rule)
	}
	return p, c
}

// clusterPolicy fills in the fields that all cluster-wide kinds share.
func (c *converter) clusterPolicy(kind string, meta *metav1.ObjectMeta) Policy {
	return Policy{
		Kind:        kind,
		Namespace:   meta.Namespace,
		Name:        meta.Name,
		Labels:      meta.Labels,
		Annotations: meta.Annotations,
		Spec:        Spec{OnDeny: c.onDenyAnnotation(meta.Annotations)},
		Shadow:      c.mode("metadata.annotations["+ModeAnnotation+"]", meta.Annotations[ModeAnnotation]),
	}
}

// subject converts the policy's subject. The API requires: "Exactly one field must be set."
func (c *converter) subject(p *Policy, s clusterSubject) {
	p.Spec.NamespaceSelector = &metav1.LabelSelector{}
	c.places["spec.podSelector"] = "spec.subject"
	c.places["spec.namespaceSelector"] = "spec.subject"
	switch {
	case s.Namespaces != nil && s.Pods != nil:
		c.add("spec.subject", "a subject has either namespaces or pods, not both")
	case s.Namespaces != nil:
		p.Spec.NamespaceSelector = s.Namespaces
		c.places["spec.namespaceSelector"] = "spec.subject.namespaces"
	case s.Pods != nil:
		p.Spec.NamespaceSelector = &s.Pods.NamespaceSelector
		p.Spec.PodSelector = s.Pods.PodSelector
		c.places["spec.namespaceSelector"] = "spec.subject.pods.namespaceSelector"
		c.places["spec.podSelector"] = "spec.subject.pods.podSelector"
	default:
		c.add("spec.subject", "the subject is empty; want namespaces or pods")
	}
}

func (c *converter) requiredPriority(priority *int32) int32 {
	if priority == nil {
		c.add("spec.priority", "priority is missing; want 0 to 1000")
		return 0
	}
	return *priority
}

// items checks that the length n of a list is between low and high.
func (c *converter) items(path, noun string, n, low, high int) {
	switch {
	case n < low:
		c.add(path, "no %s; want at least one", noun)
	case n > high:
		c.add(path, "%d %s; want at most %d", n, noun, high)
	}
}
