package cli

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// ShownChange returns a change whose services and workloads have the names that the platform uses.
func ShownChange(p Platform, c api.RecordedChange) api.RecordedChange {
	c.Edits = slices.Clone(c.Edits)
	for i := range c.Edits {
		e := &c.Edits[i]
		if e.Kind == api.EditMode && e.Name != "" || e.Kind == api.EditQuarantine {
			e.Namespace, e.Name = "", p.Name(e.Namespace+"/"+e.Name)
		}
	}
	return c
}

// ShownPolicy returns an element of a list of policies in a result, such as "Policy shop/db (shadow)", with its display name.
func ShownPolicy(p Platform, row string) string {
	words := strings.Split(row, " ")
	if len(words) > 1 {
		words[1] = p.Name(words[1])
	}
	return strings.Join(words, " ")
}
