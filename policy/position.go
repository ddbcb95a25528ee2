package policy

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
)

// reencodedMark marks the text of a policy that was re-encoded because it could not be extracted from its list. The line numbers
// of such a text do not correspond to those of the file.
const reencodedMark = "# Printed anew from a list.\n"

// At returns the position of a field in the policy's file, such as "shop.yaml:14:9". path refers to the Policy, as in
// "spec.ingress[0].from[1].ipBlock.cidr". For a missing field, it returns the position of the nearest ancestor. The
// result is empty if the policy has no file.
func (p *Policy) At(path string) string { return p.Positions().At(path) }

// Positions returns the positions of all fields. It parses the policy's text again, so that active policies need not
// keep them.
func (p *Policy) Positions() *Positions {
	ps := &Positions{source: p.Source}
	file, first, ok := manifest.CutSource(p.Source)
	if !ok || strings.HasPrefix(p.Text, reencodedMark) {
		return ps
	}
	var root yaml.Node
	if yaml.NewDecoder(bytes.NewReader([]byte(p.Text))).Decode(&root) != nil || len(root.Content) == 0 {
		return ps
	}
	dec := &decoder{nodes: map[string]*yaml.Node{}, plain: true}
	r := targetOf(p.Kind)
	dec.value(root.Content[0], reflect.ValueOf(r.into).Elem(), "")
	_, c := r.convert()
	ps.places = c.places
	ps.file = file
	ps.offset = first - root.Content[0].Line
	ps.nodes = dec
	return ps
}

// Positions holds the positions of a policy's fields.
type Positions struct {
	source string
	file   string
	offset int // the offset from lines of the text to lines of the file
	nodes  *decoder
	places map[string]string
}

// At is like [Policy.At].
func (ps *Positions) At(path string) string {
	if ps.nodes == nil {
		return ps.source
	}
	n := ps.nodes.node(inDocument(ps.places, path))
	if n == nil {
		return ps.source
	}
	return fmt.Sprintf("%s:%d:%d", ps.file, n.Line+ps.offset, max(n.Column, 1))
}

// inDocument translates a field path of the Policy to that of the document, using its longest
// prefix in places.
func inDocument(places map[string]string, path string) string {
	for head := path; head != ""; {
		if translated, ok := places[head]; ok {
			return translated + path[len(head):]
		}
		head = head[:max(strings.LastIndexAny(head, ".["), 0)]
	}
	return path
}
