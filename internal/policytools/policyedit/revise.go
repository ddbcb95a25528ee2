package policyedit

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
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

// Permissions lists the permissions of a policy in the directions that it isolates.
func Permissions(p *policy.Policy) (out []Permission) {
	for _, d := range directions {
		for _, x := range permissions(p, d) {
			if p.Isolates(d) {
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
	Annotations map[string]string // to set
	Name        string            // the new name, if it is not empty
}

// Apply edits the policy in text, which may contain further documents. It keeps comments and all other rules, and
// changes no direction that the policy does not isolate. It returns ErrNotFound if text lacks the policy.
func (r Revision) Apply(text string) (string, error) {
	var out strings.Builder
	found := false
	for _, d := range manifest.Split([]byte(text)) {
		p := find(d.Text, r.Key)
		if p == nil {
			out.Write(d.Text)
			continue
		}
		found = true
		edited, err := r.edit(d.Text, p)
		if err != nil {
			return "", fmt.Errorf("edit %s: %w", r.Key, err)
		}
		if bytes.HasPrefix(d.Text, []byte("---")) {
			out.WriteString("---\n")
		}
		out.Write(edited)
	}
	if !found {
		return "", fmt.Errorf("%s: %w", r.Key, ErrNotFound)
	}
	return out.String(), nil
}

// edit applies the revision to the document of p.
func (r Revision) edit(text []byte, p *policy.Policy) ([]byte, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return nil, err
	}
	root := doc.Content[0]
	if r.Name != "" {
		metadata := child(root, "metadata", yaml.MappingNode)
		child(metadata, "name", yaml.ScalarNode).SetString(r.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(r.Annotations)) {
		metadata := child(root, "metadata", yaml.MappingNode)
		annotations := child(metadata, "annotations", yaml.MappingNode)
		child(annotations, name, yaml.ScalarNode).SetString(r.Annotations[name])
	}
	for _, d := range directions {
		if err := r.editRules(child(root, "spec", yaml.MappingNode), p, d); err != nil {
			return nil, err
		}
	}
	var out bytes.Buffer
	e := yaml.NewEncoder(&out)
	e.SetIndent(2)
	e.CompactSeqIndent()
	if err := e.Encode(&doc); err != nil {
		return nil, err
	}
	if err := e.Close(); err != nil {
		return nil, err
	}
	return out.Bytes(), r.verify(out.Bytes(), p)
}

// editRules edits one direction. A rule that loses a permission is replaced, in its place, by rules for the others.
func (r Revision) editRules(spec *yaml.Node, p *policy.Policy, d policy.Direction) error {
	remove := inDirection(r.Remove, d)
	add := without(inDirection(r.Add, d), permissions(p, d))
	if len(remove)+len(add) == 0 || !p.Isolates(d) {
		return nil
	}
	list := child(spec, d.String(), yaml.SequenceNode)
	if len(list.Content) != len(p.Rules(d)) {
		return fmt.Errorf("spec.%s is not a plain list", d)
	}
	var nodes []*yaml.Node
	for i, rule := range p.Rules(d) {
		all := permissions(withRules(*p, d, []policy.Rule{rule}), d)
		remaining := without(all, remove)
		if len(remaining) == len(all) {
			nodes = append(nodes, list.Content[i])
			continue
		}
		replacements, err := ruleNodes(*p, d, rule, remaining)
		if err != nil {
			return err
		}
		nodes = append(nodes, replacements...)
	}
	added, err := ruleNodes(*p, d, policy.Rule{}, add)
	list.Content = append(nodes, added...)
	list.Style = 0 // block style, even if the list was written as []
	return err
}

// verify rejects a result that is invalid, or that has lost the isolation that a removed rule implied.
func (r Revision) verify(text []byte, before *policy.Policy) error {
	key := r.Key
	key.Name = cmp.Or(r.Name, key.Name)
	after := find(text, key)
	isolationChanged := func(d policy.Direction) bool { return after.Isolates(d) != before.Isolates(d) }
	if after == nil || slices.ContainsFunc(directions, isolationChanged) {
		return errors.New("the result would be invalid or isolate other directions; edit it by hand")
	}
	return nil
}

func inDirection(list []Permission, d policy.Direction) (out []permission) {
	for _, x := range list {
		if x.Direction == d {
			out = append(out, permission{x.Peer, x.Port})
		}
	}
	return out
}

// withRules returns a copy of a policy that has only the given rules.
func withRules(p policy.Policy, d policy.Direction, rules []policy.Rule) *policy.Policy {
	p.Spec.Ingress = nil
	p.Spec.Egress = nil
	if d == policy.Ingress {
		p.Spec.Ingress = rules
	} else {
		p.Spec.Egress = rules
	}
	return &p
}

// ruleNodes returns one rule for each peer of the permissions. They inherit the expiry and the alert fields of template.
func ruleNodes(p policy.Policy, d policy.Direction, template policy.Rule, list []permission) ([]*yaml.Node, error) {
	if len(list) == 0 {
		return nil, nil
	}
	rules := rulesByPeer(list)
	for i := range rules {
		rules[i].Expires = template.Expires
		rules[i].Severity = template.Severity
		rules[i].Reason = template.Reason
	}
	text, err := policy.MarshalShort(*withRules(p, d, rules))
	if err != nil {
		return nil, err
	}
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return nil, err
	}
	return manifest.Value(manifest.Value(doc.Content[0], "spec"), d.String()).Content, nil
}

// child returns the value of a key in a mapping. It creates the value if it is missing or has another kind.
func child(mapping *yaml.Node, name string, kind yaml.Kind) *yaml.Node {
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value != name {
			continue
		}
		if mapping.Content[i+1].Kind != kind {
			mapping.Content[i+1] = &yaml.Node{Kind: kind}
		}
		return mapping.Content[i+1]
	}
	value := &yaml.Node{Kind: kind}
	mapping.Content = append(mapping.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: name}, value)
	return value
}
