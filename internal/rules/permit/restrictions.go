package permit

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A Restriction is a field that a step of protect may have written into a service's own policy. The file of that policy
// does not know of it, so it moves into a separate policy before the file replaces the active version.
type Restriction struct {
	Field string
	Mark  string // an annotation that the step writes too, if Separate needs nothing else of the step

	// In reports whether a policy has the field.
	In func(*policy.Policy) bool
	// IsTriedBy reports whether a shadow is the one that the step deletes when it writes the field for a service.
	IsTriedBy func(service string, active, shadow *policy.Policy) bool
	// Separate returns a policy with the effect that the field has in the active policy of a service, and that a file lacks.
	Separate func(service string, active, file *policy.Policy, step RestrictingStep) policy.Policy
}

// RestrictingStep is the change in which protect has written a restriction.
type RestrictingStep struct {
	Shadow *policy.Policy // that it has tried
	Before *policy.Policy // the own policy of the service; nil if its text is unknown
}

// Restrictions are all values of [Restriction].
var Restrictions = []Restriction{{
	Field: "lookups",
	Mark:  MergedListAnnotation,
	In:    func(p *policy.Policy) bool { return p.Spec.Lookups != nil },
	IsTriedBy: func(_ string, active, shadow *policy.Policy) bool {
		return IsLookupPolicy(shadow) && policytext.SameSubject(active, shadow)
	},
	Separate: func(service string, active, _ *policy.Policy, _ RestrictingStep) policy.Policy {
		return ListIn(service, active)
	},
}, {
	Field: "allowNode",
	In:    func(p *policy.Policy) bool { return p.Spec.NoNode },
	IsTriedBy: func(service string, active, shadow *policy.Policy) bool {
		isNamedAfterIt := shadow.Namespace == active.Namespace && strings.HasPrefix(shadow.Name, service+nodeShadowSuffix)
		return IsNodeShadow(shadow) && HasNodeShadowName(shadow) && (isNamedAfterIt || policytext.SameSubject(active, shadow))
	},
	Separate: closedNodeIn,
}}

// MergedListAnnotation marks a policy into which protect has written a list of lookups. It outlasts the generation of that step.
const MergedListAnnotation = "bulkhead.dev/merged-lookups"

// ListIn returns the list of lookups in the own policy of a service as a [LookupPolicy]. service has no namespace.
func ListIn(service string, own *policy.Policy) policy.Policy {
	list := LookupPolicy(identity.Service{Namespace: own.Namespace, Name: service}, &own.Spec.PodSelector, own.Spec.Lookups.Names)
	if refused := own.Annotations[policytext.RefusedLookupsAnnotation]; refused != "" {
		list.Annotations = map[string]string{policytext.RefusedLookupsAnnotation: refused}
	}
	return list
}

// WithoutList returns the text of a policy without its list of lookups.
func WithoutList(own *policy.Policy) (string, error) {
	next := withRefusals(*own, func([]string) []string { return nil })
	next.Spec.Lookups = nil
	delete(next.Annotations, MergedListAnnotation)
	return policytext.Rewrite(own.Text, next)
}

// closedNodeIn returns a policy that closes the node of a service, with the rules for that node that a file lacks. Without
// them, the file would cut off the calls that the step kept.
func closedNodeIn(_ string, active, file *policy.Policy, step RestrictingStep) policy.Policy {
	p := policy.Policy{
		Kind:        policy.KindPolicy,
		Namespace:   active.Namespace,
		Name:        active.Name + "-node",
		Annotations: map[string]string{policytext.SeparateAnnotation: "true"},
		Spec:        policy.Spec{PodSelector: active.Spec.PodSelector, Priority: active.Spec.Priority, NoIsolation: true, NoNode: true},
	}

	// A rule for all nodes also admits the other ones, so it moves only if the step has tried it.
	isOwnNode := func(peer policy.Peer) bool { return peer.Network == policy.NetworkNode }
	isForOthers := func(part policy.Rule) bool {
		isUntried := len(policytext.Minus([]policy.Rule{part}, step.Shadow.Spec.Ingress)) > 0
		return isUntried && !slices.ContainsFunc(part.Peers, isOwnNode)
	}
	missing := policytext.Minus(active.Spec.Ingress, file.Spec.Ingress)
	if step.Before != nil { // the user has removed those rules from the file
		missing = policytext.Minus(missing, step.Before.Spec.Ingress)
	}
	p.Spec.Ingress = policytext.Without(missing, isForOthers)
	return p
}
