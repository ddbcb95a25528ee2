package permit

import (
	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Combine returns one edit for two that start from the same version of a policy.
func Combine(first, second api.PolicyText) (_ api.PolicyText, err error) {
	first.After, err = policytext.Carry(second.Before, second.After, first.After)
	return first, err
}

// AsShadow returns the text of a policy that says itself that it is a shadow, so that one request can have it beside
// active policies.
func AsShadow(text string) (string, error) {
	p, err := policytext.Parse(text)
	if p == nil {
		return text, err
	}
	p.Shadow = true
	if !p.Native() { // it has no field for its mode
		p.Annotations = labels.Merge(p.Annotations, labels.Set{policy.ModeAnnotation: policy.ModeShadow})
	}
	return policytext.Rewrite(text, *p)
}
