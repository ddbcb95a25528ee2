package folder

import (
	"cmp"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var directions = []policy.Direction{policy.Ingress, policy.Egress}

// Permissions lists the permissions of a policy in the directions to which it applies.
func Permissions(p *policy.Policy) (out []reasons.Permission) {
	for _, d := range directions {
		if p.Isolates(d) || p.Spec.NoIsolation {
			out = append(out, permissions(p, d)...)
		}
	}
	return out
}

// Revision is an edit of one policy.
type Revision struct {
	Key         policy.Key
	Remove, Add []reasons.Permission
	Reasons     reasons.Table     // for Add
	Annotations map[string]string // to set
	Name        string            // the new name, if it is not empty
}

// Apply edits the policy in text, which may contain further documents. It changes no direction to which the policy does
// not apply.
func (r Revision) Apply(text string) (string, error) {
	return policytext.Update(text, r.Key, func(p *policy.Policy) {
		p.Name = cmp.Or(r.Name, p.Name)
		p.Annotations = labels.Merge(p.Annotations, r.Annotations)

		for _, d := range directions {
			if !p.Isolates(d) && !p.Spec.NoIsolation {
				continue
			}
			var removed []policy.Rule
			for _, x := range inDirection(r.Remove, d) {
				removed = append(removed, rulesByPeer([]reasons.Permission{x})...)
			}
			kept := policytext.Without(p.Rules(d), func(part policy.Rule) bool {
				bare := policy.Rule{Action: part.Action, Peers: part.Peers, Ports: part.Ports}
				return len(policytext.Minus([]policy.Rule{bare}, removed)) == 0
			})
			policytext.SetRules(p, d, append(kept, policytext.Minus(rulesByPeer(inDirection(r.Add, d)), kept)...))
		}

		table := reasons.Of(p)
		table.Merge(r.Reasons)
		table.Annotate(p)
	})
}

func inDirection(list []reasons.Permission, d policy.Direction) (out []reasons.Permission) {
	for _, x := range list {
		if x.Direction == d {
			out = append(out, x)
		}
	}
	return out
}
