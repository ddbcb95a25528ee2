package desired

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// planPromote replaces active policies with their shadows. Unless r.Now is set the evidence must support it; with
// r.After the promotion waits for it.
func (st *State) planPromote(r api.ApplyRequest) (*Plan, error) {
	p := st.newPlan(causePromote)
	keys, err := p.Before.Pick(r.Names, func(s store.PolicyRef) bool { return s.Shadow }, "no shadow of it; list shadows with: bulkhead policy shadow")
	if err != nil {
		return nil, err
	}
	var of []store.PolicyRef
	for _, key := range keys {
		of = append(of, store.PolicyRef{Key: key, Shadow: true})
		if err := p.Promote(key); err != nil {
			return nil, err
		}
	}
	if r.Now {
		return p, nil
	}
	evidence, missing, err := st.hooks.CheckPromotion(p.Before, of, r.After)
	if err != nil || r.After == 0 {
		return p, err
	}
	// No policy changes yet: the shadows are promoted when they have enough evidence.
	p = st.newPlan(causePromote)
	p.AutoPromote, p.Change.Evidence, p.Result.Missing = map[store.PolicyRef]uint64{}, map[string]*store.Evidence{}, missing
	for at, e := range evidence {
		e.After = r.After
		p.AutoPromote[at], p.Change.Evidence[at.StoreKey()] = r.After, e
	}
	return p, nil
}

// Promote creates a shadow the policy that is wanted.
func (p *Plan) Promote(key policy.Key) error {
	shadow := p.Wanted[store.PolicyRef{Key: key, Shadow: true}]
	if shadow.From != store.SourceAPI {
		return api.Errorf(api.Conflict, "%s is managed by %s; set its mode to enforce there", store.PolicyRef{Key: key, Shadow: true}, shadow.From)
	}
	if now, held := p.Wanted[store.PolicyRef{Key: key}]; held && now.From != store.SourceAPI {
		return api.Errorf(api.Conflict, "%s is managed by %s; put the shadow's text there", store.PolicyRef{Key: key}, now.From)
	}
	if name, ok := strings.CutSuffix(key.Name, policy.ShadowSuffix); ok && key.Kind != policy.KindAddressGroup {
		return api.Errorf(api.Conflict, "%s stands for the policy %s; apply it under that name", store.PolicyRef{Key: key, Shadow: true}, name)
	}
	enforced, err := enforce(shadow.Policy)
	if err != nil {
		return api.Errorf(api.Internal, "%v", err)
	}
	delete(p.Wanted, store.PolicyRef{Key: key, Shadow: true})
	p.Wanted[store.PolicyRef{Key: key}] = Policy{Policy: enforced, From: store.SourceAPI, Applied: p.At}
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
	out.Text, out.Spec, out.Annotations = text, list[0].Spec, list[0].Annotations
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

// nodeAt walks down the keys of mappings.
func nodeAt(n *yaml.Node, path []string) *yaml.Node {
	if n.Kind == yaml.DocumentNode && len(n.Content) == 1 {
		n = n.Content[0]
	}
next:
	for _, key := range path {
		for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
			if n.Content[i].Value == key {
				n = n.Content[i+1]
				continue next
			}
		}
		return nil
	}
	return n
}
