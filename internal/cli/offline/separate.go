package offline

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/sign"
)

// The readers of policies, tests and the inventory each parse a whole file. To parse a document only once, those that have
// nothing but valid policies are read first, and removed from their files. Every other document keeps its line, so all
// errors still come from those readers.

// content is a file whose policies are separated from the rest.
type content struct {
	name     string
	err      error // of its signed orders
	isExport bool  // see [looksLikeExport]

	separated []policy.Policy
	rest      []byte          // the text without their documents and without signed orders
	inRest    []policy.Policy // see parseRest
}

// separate parses the documents of policies on all cores, and equal ones only once.
func separate(files []api.File) []*content {
	out := make([]*content, len(files))
	documents := make([][]manifest.Document, len(files))
	parsed := map[string][]policy.Policy{} // by the text of a document
	var distinct []manifest.Document
	for i, f := range files {
		out[i], documents[i] = split(f)
		for _, d := range documents[i] {
			if _, known := parsed[string(d.Text)]; !known && maySeparate(d) {
				parsed[string(d.Text)] = nil
				distinct = append(distinct, d)
			}
		}
	}
	for d, policies := range manifest.InParallel(slices.Values(distinct), onlyPolicies) {
		parsed[string(d.Text)] = policies
	}

	isParsed := func(d manifest.Document) bool { return parsed[string(d.Text)] != nil }
	for i, c := range out {
		if !slices.ContainsFunc(documents[i], isParsed) {
			continue // saves a copy of a large inventory
		}
		c.rest = nil
		for _, d := range documents[i] {
			c.add(d, parsed[string(d.Text)])
		}
	}
	return out
}

// split returns a file as all rest, and its documents. It has none if it cannot be divided.
func split(f api.File) (*content, []manifest.Document) {
	data, _, err := sign.Orders([]byte(f.Data))
	if err != nil {
		return &content{name: f.Name, err: manifest.Errorf(f.Name, 1, 0, "%w", err)}, nil
	}
	whole := &content{name: f.Name, rest: data, isExport: looksLikeExport(data)}
	if whole.isExport || len(data) > manifest.MaxFileBytes {
		return whole, nil
	}
	text, err := manifest.Text(f.Name, data)
	if err != nil {
		return whole, nil
	}
	return whole, manifest.Split(text)
}

// maySeparate reports whether a document appears to have only policies, and can be read without the others of its file.
func maySeparate(d manifest.Document) bool {
	types, _ := d.Types()
	if slices.ContainsFunc(types, func(t manifest.Type) bool { return !policy.IsPolicy(t.APIVersion, t.Kind) }) {
		return false
	}
	// The limit on expanded aliases is that of a whole file, and the next document may depend on an end marker.
	return !bytes.ContainsRune(d.Text, '&') && !bytes.Contains(d.Text, []byte("\n..."))
}

// onlyPolicies returns the policies of a document, or nil if it has an error or another object.
func onlyPolicies(d manifest.Document) []policy.Policy {
	policies, _ := policy.ParseWithDuplicates("-", d.Text)
	types, isList := d.Types()
	if len(policies) != len(types) || !isList && policies[0].Text != string(d.Text) {
		return nil
	}
	return policies
}

// add appends a document to the rest, unless it has the given policies.
func (c *content) add(d manifest.Document, policies []policy.Policy) {
	if policies == nil {
		c.rest = append(c.rest, d.Text...)
		return
	}
	for _, p := range policies {
		p.Source = fmt.Sprintf("%s:%d", c.name, d.Line-1+lineOf(p))
		c.separated = append(c.separated, p)
	}
	if bytes.HasPrefix(d.Text, []byte(marker)) { // it ends the previous document
		c.rest = append(c.rest, marker+" "...)
	}
	c.rest = append(c.rest, bytes.Repeat([]byte{'\n'}, bytes.Count(d.Text, []byte{'\n'}))...)
}

const marker = "---"

func lineOf(p policy.Policy) int {
	_, line, _ := manifest.CutSource(p.Source)
	return line
}

// hasRest reports whether the file has more than separated policies and comments.
func (c *content) hasRest() bool {
	for row := range bytes.Lines(c.rest) {
		row = bytes.TrimSpace(bytes.TrimPrefix(row, []byte(marker)))
		if len(row) > 0 && row[0] != '#' {
			return true
		}
	}
	return c.err != nil
}

// parseRest reads the policies that were not separated.
func (c *content) parseRest() (err error) {
	c.inRest, err = policy.ParseWithDuplicates(c.name, c.rest)
	return err
}

// policies returns all that have been read, in the order of the file.
func (c *content) policies() []policy.Policy {
	if len(c.inRest) == 0 {
		return c.separated
	}
	all := slices.Concat(c.separated, c.inRest)
	slices.SortStableFunc(all, func(a, b policy.Policy) int { return lineOf(a) - lineOf(b) })
	return all
}
