package policyedit

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/internal/model/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Permission is one peer and one port of an Allow rule. A nil peer or port stands for all.
type Permission struct {
	Direction policy.Direction
	Peer      *policy.Peer
	Port      *policy.Port
}

// In reports whether a list has the same permission.
func (x Permission) In(list []Permission) bool {
	key := permission{x.Peer, x.Port}.key()
	return slices.ContainsFunc(list, func(o Permission) bool {
		return o.Direction == x.Direction && permission{o.Peer, o.Port}.key() == key
	})
}

var directions = []policy.Direction{policy.Ingress, policy.Egress}

// Permissions lists the permissions of a policy in the directions to which it applies.
func Permissions(p *policy.Policy) (out []Permission) {
	for _, d := range directions {
		for _, x := range permissions(p, d) {
			if p.Isolates(d) || p.Spec.NoIsolation {
				out = append(out, Permission{d, x.peer, x.port})
			}
		}
	}
	return out
}

// Revision is an edit of one policy.
type Revision struct {
	Key         policy.Key
	Remove, Add []Permission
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
				removed = append(removed, rulesByPeer([]permission{x})...)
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

func inDirection(list []Permission, d policy.Direction) (out []permission) {
	for _, x := range list {
		if x.Direction == d {
			out = append(out, permission{x.Peer, x.Port})
		}
	}
	return out
}
