package policy

import (
	"cmp"
	"fmt"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// problem is an error at a path of a document, such as "spec.ingress[0].ports[1].endPort".
type problem struct {
	path string
	what string
}

// converter converts one document to a Policy and collects its invalid values.
type converter struct {
	bad []problem
	// places maps paths of the Policy to paths of the document. They differ because cluster-wide kinds pack several
	// peers or ports into one list item.
	places map[string]string
}

func (c *converter) add(path, format string, args ...any) {
	c.bad = append(c.bad, problem{path, fmt.Sprintf(format, args...)})
}

// mode parses enforce or shadow. The default is enforce.
func (c *converter) mode(path, word string) (shadow bool) {
	switch word {
	case "", ModeEnforce:
		return false
	case ModeShadow:
		return true
	}
	known := []string{ModeEnforce, ModeShadow}
	c.add(path, "mode %q: want %s%s", shorten(word), list(known), didYouMean(word, known))
	return false
}

func (c *converter) action(path, word string, known []actionName) Action {
	names := make([]string, len(known))
	for i, k := range known {
		if k.name == word {
			return k.action
		}
		names[i] = k.name
	}
	c.add(path, "%s", wantOneOf("action", word, names))
	return ActionAllow
}

// sameActions groups the synonyms that different engines use for an action.
var sameActions = [][]string{{"Allow", "Accept", "Permit"}, {"Deny", "Drop", "Reject", "Block"}}

// wantOneOf returns the error text for a value that is not one of the known ones.
func wantOneOf(field, word string, known []string) string {
	if word == "" {
		return fmt.Sprintf("%s is missing; want %s", field, list(known))
	}
	hint := cmp.Or(didYouMean(word, known), synonymHint(word, known))
	return fmt.Sprintf("%s %q: want %s%s", field, shorten(word), list(known), hint)
}

// synonymHint names the known action that means the same as word, or returns "".
func synonymHint(word string, known []string) string {
	for _, group := range sameActions {
		for _, k := range known {
			if slices.Contains(group, k) && slices.Contains(group, word) {
				return fmt.Sprintf("; here it is %s", k)
			}
		}
	}
	return ""
}

// fromKubernetes converts a decoded NetworkPolicy to a Policy.
func fromKubernetes(d *networkingv1.NetworkPolicy) (Policy, *converter) {
	c := &converter{}
	p := Policy{
		Kind:        KindNetworkPolicy,
		Namespace:   d.Namespace,
		Name:        d.Name,
		Labels:      d.Labels,
		Annotations: d.Annotations,
		Spec:        Spec{PodSelector: d.Spec.PodSelector, PolicyTypes: d.Spec.PolicyTypes},
		Shadow:      c.mode("metadata.annotations["+ModeAnnotation+"]", d.Annotations[ModeAnnotation]),
	}
	p.Spec.OnDeny = c.onDenyAnnotation(d.Annotations)
	for i, r := range d.Spec.Ingress {
		p.Spec.Ingress = append(p.Spec.Ingress, c.kubernetesRule(r.From, r.Ports, fmt.Sprintf("spec.ingress[%d]", i)))
	}
	for i, r := range d.Spec.Egress {
		p.Spec.Egress = append(p.Spec.Egress, c.kubernetesRule(r.To, r.Ports, fmt.Sprintf("spec.egress[%d]", i)))
	}
	return p, c
}

func (c *converter) kubernetesRule(from []networkingv1.NetworkPolicyPeer, in []networkingv1.NetworkPolicyPort, path string) Rule {
	var out Rule
	for _, x := range from {
		out.Peers = append(out.Peers, Peer{PodSelector: x.PodSelector, NamespaceSelector: x.NamespaceSelector, IPBlock: x.IPBlock})
	}
	for i, x := range in {
		protocol := c.protocol(fmt.Sprintf("%s.ports[%d].protocol", path, i), (*string)(x.Protocol), kubernetesProtocols)
		out.Ports = append(out.Ports, Port{Protocol: protocol, Port: x.Port, EndPort: x.EndPort})
	}
	return out
}

var kubernetesProtocols = []identity.Protocol{identity.TCP, identity.UDP, identity.SCTP}

// protocol parses a protocol name, which must be spelled as in the API.
//
// The API says: "protocol represents the protocol (TCP, UDP, or SCTP) which traffic must match. If not specified,
// this field defaults to TCP."
func (c *converter) protocol(path string, name *string, known []identity.Protocol) identity.Protocol {
	if name == nil {
		return identity.TCP
	}
	names := make([]string, len(known))
	for i, p := range known {
		names[i] = p.String()
		if names[i] == *name {
			return p
		}
	}
	c.add(path, "protocol %q: want one of %s%s", *name, list(names), didYouMean(*name, names))
	return identity.TCP
}
