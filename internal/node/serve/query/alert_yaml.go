package query

import (
	"fmt"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/policyedit"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// finish writes the rules as YAML: lists for existing policies, and whole documents for new ones.
func (c *alertChange) finish() (api.AlertChange, error) {
	for _, p := range c.parts {
		out := api.AlertRules{
			PolicyName: api.PolicyName{Kind: string(p.to.Kind), Namespace: p.to.Namespace, Name: p.to.Name},
			Source:     p.to.Source,
		}
		only := policy.Policy{
			Kind:      p.to.Kind,
			Namespace: p.to.Namespace,
			Name:      p.to.Name,
			Spec:      policy.Spec{PodSelector: p.to.Spec.PodSelector},
		}
		rules := &only.Spec.Ingress
		isolated := networkingv1.PolicyTypeIngress
		if p.dir == policy.Egress {
			rules = &only.Spec.Egress
			isolated = networkingv1.PolicyTypeEgress
		}
		*rules = p.rules
		if p.rules[0].Action != policy.ActionDeny { // a policy of Deny rules isolates nothing
			only.Spec.PolicyTypes = []networkingv1.PolicyType{isolated}
		}
		text, err := policy.Marshal(only)
		if err == nil && !p.isNew {
			out.Direction = p.dir.String()
			text, err = policyedit.Rules(text, out.Direction)
		}
		if err != nil {
			return c.out, fmt.Errorf("write a rule for %s: %w", p.to.Key(), err)
		}
		out.YAML = string(text)
		c.out.Rules = append(c.out.Rules, out)
	}
	return c.out, nil
}

// addRules fills in the texts of the policies with the rules of a change added to them.
func addRules(snap *desired.Policies, change *api.AlertChange) error {
	for i, r := range change.Rules {
		files := &change.Files
		current := desired.Policy{}
		isNew := r.Direction == "" // r.YAML is a whole policy
		if !isNew {
			current = snap.ByRef[store.PolicyRef{Key: policy.Key{Kind: r.Kind, Namespace: r.Namespace, Name: r.Name}}]
			if current.From != store.SourceAPI {
				change.Rules[i].HeldBy = current.From
				files = &change.Objects
				if current.From != store.SourceKubernetes {
					continue // a file in policyDir defines it, which the caller cannot replace
				}
			}
		}
		name := strings.ToLower(r.Kind) + "-" + r.Namespace + "-" + r.Name + ".yaml"
		at := slices.IndexFunc(*files, func(f api.File) bool { return f.Name == name })
		if at < 0 {
			at = len(*files)
			*files = append(*files, api.File{Name: name, Data: current.Text})
		}
		file := &(*files)[at]
		if isNew {
			if file.Data != "" {
				file.Data += "\n---\n"
			}
			file.Data += r.YAML
			continue
		}
		var err error
		if file.Data, err = policyedit.Add(file.Data, r.Kind, r.Namespace, r.Name, r.Direction, r.YAML); err != nil {
			return fmt.Errorf("add a rule to %s %s/%s: %w", r.Kind, r.Namespace, r.Name, err)
		}
	}
	return nil
}
