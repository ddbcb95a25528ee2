// Package policytext edits the YAML of policies. Callers change a parsed [policy.Policy], and [Rewrite] makes the text
// agree with it while keeping comments, order and layout. [Carry] repeats a change on another version of a policy. The
// package does no I/O.
package policytext

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ErrNotFound reports that a text does not have a policy as a document of its own.
var ErrNotFound = errors.New("policy not found")

var directions = []policy.Direction{policy.Ingress, policy.Egress}

// Parse reads the only policy of a document, with the comments above its rules. It returns nil for an empty text.
func Parse(document string) (*policy.Policy, error) {
	if document == "" {
		return nil, nil
	}
	p, _, err := parse(document)
	return p, err
}

func parse(document string) (*policy.Policy, *yaml.Node, error) {
	list, err := policy.ParseAmong("policy", []byte(document))
	if err != nil {
		return nil, nil, err
	}
	var tree yaml.Node
	if err := yaml.Unmarshal([]byte(document), &tree); err != nil {
		return nil, nil, err
	}
	if len(list) != 1 || len(tree.Content) == 0 || at(tree.Content[0], "items") != nil {
		return nil, nil, ErrNotFound
	}

	p, root := &list[0], tree.Content[0]
	for _, d := range directions {
		nodes := itemsOf(at(root, "spec", d.String()))
		for i := range min(len(nodes), len(p.Rules(d))) {
			for line := range strings.Lines(nodes[i].HeadComment) {
				p.Rules(d)[i].Comment = append(p.Rules(d)[i].Comment, strings.TrimSpace(strings.TrimPrefix(line, "#")))
			}
		}
	}
	return p, root, nil
}

// OmitsNamespace reports whether a document leaves its namespace to kubectl or Kustomize.
func OmitsNamespace(document string) bool {
	_, root, err := parse(document)
	return err == nil && at(root, "metadata", "namespace") == nil
}

// Rewrite returns a document that defines want, and differs from the given one only where it must. An empty document
// gives a new one. A document that leaves its namespace to kubectl or Kustomize keeps doing so.
func Rewrite(document string, want policy.Policy) (string, error) {
	if document == "" {
		text, err := policy.MarshalShort(want)
		return string(text), err
	}

	have, root, err := parse(document)
	if err != nil {
		return "", err
	}
	if at(root, "metadata", "namespace") == nil {
		want.Namespace = have.Namespace
	}
	if same(have, &want) {
		return document, nil
	}

	old, oldErr := treeOf(*have)
	fresh, err := treeOf(want)
	if err := cmp.Or(err, oldErr); err != nil {
		return "", err
	}
	edited := merge(root, old, fresh)

	// Each way keeps less of the layout than the one before. The last one is for anchors, which an edit can break.
	for _, render := range []func() string{
		func() string { return splice(document, root, edited) },
		func() string { return encodeLike(document, edited) },
		func() string { return encodeLike(document, fresh) },
	} {
		text := render()
		if got, _, err := parse(text); err == nil && same(got, &want) {
			return text, nil
		}
	}
	return "", fmt.Errorf("%s: the edit cannot be written; make it by hand", want.Key())
}

// treeOf returns the canonical form of a policy.
func treeOf(p policy.Policy) (*yaml.Node, error) {
	text, err := policy.MarshalShort(p)
	if err != nil {
		return nil, err
	}
	var tree yaml.Node
	if err := yaml.Unmarshal(text, &tree); err != nil {
		return nil, err
	}
	return tree.Content[0], nil
}

// Replace returns a file in which edit has replaced the document of a policy. An empty result of edit removes the
// document. If no document names the policy's namespace, one without a namespace matches.
func Replace(file string, key policy.Key, edit func(document string) (string, error)) (string, error) {
	start, end, offset := 0, 0, 0
	for _, d := range manifest.Split([]byte(file)) {
		text := string(d.Text)
		begin := offset + strings.Index(file[offset:], text)
		offset = begin + len(text)
		if !strings.Contains(text, key.Name) {
			continue
		}

		p, root, err := parse(text)
		if err != nil || p.Kind != key.Kind || p.Name != key.Name {
			continue
		}
		if p.Namespace == key.Namespace || (end == 0 && at(root, "metadata", "namespace") == nil) {
			start, end = begin, offset
		}
	}
	if end == 0 {
		return "", fmt.Errorf("%s: %w", key, ErrNotFound)
	}

	edited, err := edit(file[start:end])
	if err != nil {
		return "", err
	}
	if edited != "" && strings.HasPrefix(file[start:], "---") && !strings.HasPrefix(edited, "---") {
		edited = "---\n" + edited
	}
	return file[:start] + edited + file[end:], nil
}

// Update returns a file in which a policy is as change leaves it.
func Update(file string, key policy.Key, change func(*policy.Policy)) (string, error) {
	return Replace(file, key, func(document string) (string, error) {
		p, err := Parse(document)
		if err != nil {
			return "", err
		}
		change(p)
		return Rewrite(document, *p)
	})
}

// MarshalRules returns rules as a YAML list, or "" if there are none.
func MarshalRules(d policy.Direction, rules []policy.Rule) (string, error) {
	if len(rules) == 0 {
		return "", nil
	}
	p := policy.Policy{Kind: policy.KindPolicy, Namespace: policy.DefaultNamespace, Name: "rules"}
	SetRules(&p, d, rules)
	tree, err := treeOf(p)
	if err != nil {
		return "", err
	}
	return encode(at(tree, "spec", d.String())), nil
}

// ParseRules reads the result of [MarshalRules].
func ParseRules(d policy.Direction, list string) ([]policy.Rule, error) {
	const document = "apiVersion: %s\nkind: Policy\nmetadata: {name: rules}\nspec:\n podSelector: {}\n %s:\n %s"
	p, err := Parse(fmt.Sprintf(document, policy.NativeVersion, d, strings.ReplaceAll(list, "\n", "\n ")))
	if err != nil {
		return nil, err
	}
	return p.Rules(d), nil
}
