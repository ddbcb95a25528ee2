package folder

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A live command may edit a policy whose manifest is not in the folder. A copy of that policy would compete with the
// manifest, so the folder gets the edit as a separate policy, as it would have with --out.

// Neighbours are active policies that commands can edit, and that a folder lacks and cannot adopt.
type Neighbours []Neighbour

// Neighbour is one of [Neighbours].
type Neighbour struct {
	LivePolicy
	parsed *policy.Policy
}

// NeighboursOf returns the neighbours of a folder.
func NeighboursOf(dir string, folder *api.Folder, list []api.Policy) (out Neighbours, err error) {
	others, err := outside(dir, folder, list)
	for _, other := range others {
		p, _ := policytext.Parse(other.After) // an invalid policy has nothing worth keeping
		if p != nil && !isAdoptable(p) && (p.Kind == policy.KindPolicy || p.Kind == policy.KindNetworkPolicy) {
			out = append(out, Neighbour{other, p})
		}
	}
	return out, err
}

// Select reports whether any of the policies selects a service.
func (list Neighbours) Select(service string) bool {
	return slices.ContainsFunc(list, func(n Neighbour) bool { return slices.Contains(n.Services, service) })
}

// Opened returns a folder that also has versions of the policies which allow everything. The rules that a call needs to be
// denied there keep it denied whatever their manifests allow.
func (list Neighbours) Opened(folder api.Folder) (*api.Folder, error) {
	folder.Files = slices.Clone(folder.Files)
	for _, n := range list {
		p := policy.Policy{Kind: n.Kind, Namespace: n.Namespace, Name: n.Name, Spec: n.parsed.Spec}
		for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
			if p.Isolates(d) {
				policytext.SetRules(&p, d, []policy.Rule{{Action: policy.ActionAllow}})
			}
		}
		text, err := policytext.Rewrite("", p)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", p.Key(), err)
		}
		folder.Files = append(folder.Files, api.File{Name: p.Key().String(), Data: text})
	}
	return &folder, nil
}

// Allowed returns the edits that give a folder the rules which commands have added to the policies.
func (list Neighbours) Allowed(folder *api.Folder, active []api.Policy) (edits []api.PolicyText, err error) {
	parsed, err := patch.ParseFolder(folder)
	if err != nil {
		return nil, err
	}
	files, taken := map[policy.Key]*policy.Policy{}, byKey(active)
	for i, file := range parsed.Policies {
		files[file.Key()] = &parsed.Policies[i]
		taken[file.Key()] = api.Policy{}
	}

	for _, n := range list {
		separate := n.separate()
		separate.Name = policytext.FreeName(separate.Key(), func(key policy.Key) bool {
			_, found := taken[key]
			isReusable := policytext.IsSeparate(files[key]) && policytext.SameSubject(files[key], &separate)
			return found && !isReusable
		})

		edit := api.PolicyText{PolicyName: api.PolicyName(separate.Key())}
		if file := files[separate.Key()]; file != nil {
			separate, edit.Before = *file, file.Text
		}
		missing := n.acceptedBeyond(&separate)
		if missing.size() == 0 {
			continue
		}
		if edit.After, err = policytext.Rewrite(edit.Before, separate); err == nil {
			edit.After, err = takeOver(edit.After, n.parsed, missing)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", separate.Key(), err)
		}
		edits = append(edits, edit)
		taken[separate.Key()], files[separate.Key()] = api.Policy{}, nil
	}
	return edits, nil
}

// separate returns a separate policy without rules for the same pods.
func (n Neighbour) separate() policy.Policy {
	return policy.Policy{
		Kind: policy.KindPolicy, Namespace: n.Namespace, Name: n.Name + "-allowed",
		Annotations: map[string]string{policytext.SeparateAnnotation: "true"},
		Spec:        policy.Spec{PodSelector: n.parsed.Spec.PodSelector, Priority: n.parsed.Spec.Priority, NoIsolation: true},
	}
}

// acceptedBeyond returns the rules that commands have added to the policy, and that another one lacks.
func (n Neighbour) acceptedBeyond(other *policy.Policy) parts {
	var accepted []string
	table := reasons.Of(n.parsed)
	for _, x := range reasons.Allowed(n.parsed) {
		if table.Permission(x.Direction, x.Peer, x.Port).Basis == api.BasisAccepted {
			accepted = append(accepted, x.Key())
		}
	}

	out := parts{rules: map[policy.Direction][]policy.Rule{}}
	for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
		if rules := policytext.Minus(policytext.Only(n.parsed.Rules(d), d, accepted), other.Rules(d)); len(rules) > 0 {
			out.rules[d] = rules
		}
	}
	return out
}
