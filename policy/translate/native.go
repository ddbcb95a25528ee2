package translate

import (
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/sign"
)

// notCarried lists the annotations that a conversion drops, because spec.mode and spec.onDeny
// replace them or they refer to the original text.
var notCarried = []string{policy.ModeAnnotation, policy.OnDenyAnnotation, sign.Annotation,
	"kubectl.kubernetes.io/last-applied-configuration"}

// carriedAnnotations returns the annotations that remain valid in another kind.
func carriedAnnotations(in map[string]string) map[string]string {
	out := maps.Clone(in)
	for _, k := range notCarried {
		delete(out, k)
	}
	if len(out) == 0 {
		return nil
	}
	return out
}

const nameLabel = "kubernetes.io/metadata.name"

// namespaces converts a cluster-wide policy to policies in the namespaces that it names. Only Deny rules have an
// equivalent there: Accept rules would isolate, and Pass has no next tier.
func (c *conversion) namespaces(kind string) {
	p := c.source
	names := namesOf(p)
	if names == nil {
		c.lose("spec.subject", fmt.Sprintf("a %s applies to one namespace; this subject selects namespaces by their labels", kind),
			"nothing was written; select them by name ("+nameLabel+": a, b), or write one for each")
		return
	}
	if kind == policy.KindNetworkPolicy {
		c.lose("spec", "a NetworkPolicy has no tiers or deny rules, and it isolates the pods that it selects",
			"nothing was written; an isolating NetworkPolicy in each namespace is the closest equivalent")
		return
	}
	out := c.renamed(kind, "")
	if p.Spec.Tier == policy.BaselineTier {
		out.Spec.Priority = networkPolicyPriority
		c.lose("spec.tier", "namespace policies are evaluated before the Baseline tier, not after it",
			"written with priority 1000, after all others of the namespace")
	} else {
		c.lose("spec.tier", "namespace policies are evaluated after the Admin tier, which can override them",
			"written with its own priority, before most others of the namespace")
	}
	out.Spec.NamespaceSelector = nil
	out.Spec.Tier = policy.NamespaceTier
	out.Spec.Ingress = c.denials(policy.Ingress)
	out.Spec.Egress = c.denials(policy.Egress)
	if len(out.Spec.Ingress)+len(out.Spec.Egress) == 0 {
		return
	}
	for _, name := range names {
		own := c.withComments(out)
		own.Namespace = name
		c.out = append(c.out, own)
	}
}

// namesOf lists the namespaces that a subject selects by name, or nil if it uses other labels.
func namesOf(p *policy.Policy) []string {
	s := p.Spec.NamespaceSelector
	if s == nil || len(s.MatchLabels)+len(s.MatchExpressions) != 1 {
		return nil
	}
	if name := s.MatchLabels[nameLabel]; name != "" {
		return []string{name}
	}
	for _, e := range s.MatchExpressions {
		if e.Key == nameLabel && e.Operator == "In" {
			return slices.Clone(e.Values)
		}
	}
	return nil
}

// denials converts the Deny rules of a cluster-wide policy to native ones. It omits each Accept or Pass rule and reports
// it as a loss, because the Deny rules after it may then deny more than before.
func (c *conversion) denials(d policy.Direction) []policy.Rule {
	var out []policy.Rule
	for i, r := range c.source.Rules(d) {
		path := fmt.Sprintf("spec.%s[%d]", d, i)
		if r.Action != policy.ActionDeny {
			c.lose(path+".action", fmt.Sprintf("a native allow rule isolates the workload, but this rule (%s) does not", r.Action),
				"the rule is left out; later deny rules now apply to the traffic that it allowed")
			continue
		}
		r.Comment = c.comments.rules[path]
		out = append(out, r)
	}
	return out
}
