package change

import (
	"cmp"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// shadowOf returns the reference of a policy's shadow.
func (o *Options) shadowOf(key policy.Key) state.PolicyRef {
	if o.NamedShadows {
		key.Name += policy.ShadowSuffix
	}
	return state.PolicyRef{Key: key, Shadow: true}
}

// nameShadow renames a new shadow object, so that it stands beside the enforced policy and does not replace it.
func (e *Edit) nameShadow(f *policy.Policy, o *Options) error {
	_, exists := e.existing[state.PolicyRefOf(f)]
	switch {
	case !o.NamedShadows || !f.Shadow: // it keeps its name
	case f.Kind == policy.KindAddressGroup:
		return badRequest("%s: an AddressGroup cannot be a shadow in the Kubernetes API; apply it under a new name", f.Source)
	case !exists && !strings.HasSuffix(f.Name, policy.ShadowSuffix):
		f.Name += policy.ShadowSuffix
	}
	return nil
}

// promote replaces active policies with the named shadows.
func (e *Edit) promote(r *api.ApplyRequest, o *Options) error {
	isShadow := func(ref state.PolicyRef) bool { return ref.Shadow }
	keys, err := state.Pick(e.existing, r.Names, isShadow, "no shadow of it; list shadows with: bulkhead policy shadow")
	for _, key := range keys {
		if !o.NamedShadows {
			promoteErr := e.Promote(key)
			err = cmp.Or(err, promoteErr) // keeps the first error
			continue
		}
		f := e.existing[state.PolicyRef{Key: key, Shadow: true}].Policy
		f.Name = strings.TrimSuffix(f.Name, policy.ShadowSuffix)
		f.Shadow = false
		e.DeleteObject(key)
		e.put(f, state.SourceKubernetes)
	}
	return err
}

// Promoting returns a copy of a finished plan in which shadows are also promoted. It is valid only for previews.
func (p *Plan) Promoting(shadows ...state.PolicyRef) *Plan {
	after := *p.After
	after.Set = p.After.Promoted(shadows...)
	next := *p
	next.After = &after
	return &next
}

// Promote replaces a policy that the nodes store with its shadow.
func (e *Edit) Promote(key policy.Key) error {
	activeRef := state.PolicyRef{Key: key}
	shadowRef := state.PolicyRef{Key: key, Shadow: true}
	shadow := e.Wanted[shadowRef]
	if shadow.From != state.SourceAPI {
		return api.Errorf(api.Conflict, "%s is managed by %s; set its mode to enforce there", shadowRef, shadow.From)
	}
	if active, exists := e.Wanted[activeRef]; exists && active.From != state.SourceAPI {
		return api.Errorf(api.Conflict, "%s is managed by %s; put the shadow's text there", activeRef, active.From)
	}
	if replaced, hasSuffix := state.ReplacedBy(key); hasSuffix {
		return api.Errorf(api.Conflict, "%s stands for the policy %s; apply it under that name", shadowRef, replaced.Name)
	}
	enforced, err := enforce(shadow.Policy)
	if err != nil {
		return api.Errorf(api.Internal, "%v", err)
	}
	if err := e.keepMergedList(e.Wanted[activeRef].Policy, &enforced); err != nil {
		return api.Errorf(api.Internal, "%v", err)
	}
	delete(e.Wanted, shadowRef)
	e.Wanted[activeRef] = state.Policy{Policy: enforced, From: state.SourceAPI, Applied: e.At}
	return nil
}

// keepMergedList moves the lookups that protect has merged into a policy to a separate one, if its next version never had them.
// A version that has only the mark is a copy from which the user has removed the list.
func (e *Edit) keepMergedList(active policy.Policy, next *policy.Policy) error {
	isMarked := func(p *policy.Policy) bool { return p.Annotations[permit.MergedListAnnotation] != "" }
	if active.Spec.Lookups == nil || !isMarked(&active) || next.Spec.Lookups != nil || isMarked(next) {
		return nil
	}

	list := permit.ListIn(active.Name, &active)
	list.Name = policytext.FreeName(list.Key(), func(key policy.Key) bool {
		_, isActive := e.Wanted[state.PolicyRef{Key: key}]
		_, isShadow := e.Wanted[state.PolicyRef{Key: key, Shadow: true}]
		return isActive || isShadow
	})
	text, err := policy.Marshal(list)
	if err != nil {
		return err
	}
	parsed, err := policy.Parse(FileOf(api.PolicyText{PolicyName: api.PolicyName(list.Key())}).Name, text)
	if err != nil {
		return err
	}
	e.put(parsed[0], state.SourceAPI)
	e.warnf("protect has written lookups into %s, whose shadow lacks that field, so this change moves it to %s", active.Key(), list.Key())
	return nil
}

// enforce converts a shadow into an active policy. Only the mode changes in its text.
func enforce(p policy.Policy) (policy.Policy, error) {
	out := p
	out.Shadow = false
	text, err := enforcedText(p.Text)
	if err != nil {
		return p, fmt.Errorf("%s: %w", p.Key(), err)
	}
	list, err := policy.Parse(p.Source, []byte(text))
	if err != nil || len(list) != 1 || list[0].Shadow || list[0].Key() != p.Key() {
		return p, fmt.Errorf("%s: it cannot be converted to an active policy (%v); apply it with mode enforce", p.Key(), err)
	}
	out.Text = text
	out.Spec = list[0].Spec
	out.Annotations = list[0].Annotations
	return out, nil
}

// enforcedText exchanges the value of spec.mode, or of the annotation that stands for it.
func enforcedText(text string) (string, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
		return "", err
	}
	lines := strings.SplitAfter(text, "\n")
	for _, path := range [][]string{{"spec", "mode"}, {"metadata", "annotations", policy.ModeAnnotation}} {
		n := nodeAt(&doc, path)
		if n == nil || n.Value != policy.ModeShadow {
			continue
		}
		if n.Line > len(lines) {
			return "", fmt.Errorf("line %d of its text is not there", n.Line)
		}
		line := []rune(lines[n.Line-1])
		if n.Column > len(line) {
			return "", fmt.Errorf("column %d of line %d of its text is not there", n.Column, n.Line)
		}
		rest := strings.Replace(string(line[n.Column-1:]), policy.ModeShadow, policy.ModeEnforce, 1)
		lines[n.Line-1] = string(line[:n.Column-1]) + rest
	}
	return strings.Join(lines, ""), nil
}

// nodeAt returns the node at a path of mapping keys, or nil if there is none.
func nodeAt(n *yaml.Node, path []string) *yaml.Node {
	if n.Kind == yaml.DocumentNode && len(n.Content) == 1 {
		n = n.Content[0]
	}
	for _, key := range path {
		n = valueOf(n, key)
		if n == nil {
			return nil
		}
	}
	return n
}

// valueOf returns the value of a key, or nil if n is not a mapping with that key.
func valueOf(n *yaml.Node, key string) *yaml.Node {
	if n.Kind != yaml.MappingNode {
		return nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 { // keys and values alternate
		if n.Content[i].Value == key {
			return n.Content[i+1]
		}
	}
	return nil
}
