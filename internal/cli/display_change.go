package cli

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// ShownChange returns a change whose services, workloads and policies have the names that the platform uses.
func ShownChange(p Platform, c api.RecordedChange) api.RecordedChange {
	c.Edits = slices.Clone(c.Edits)
	for i := range c.Edits {
		e := &c.Edits[i]
		if e.Namespace != "" && e.Name != "" {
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

// ShownModes returns the modes that a change sets, such as "shop/db: learn → enforce", with display names. The plugin may
// have added some to those of the daemon.
func ShownModes(p Platform, stored, display []string) []string {
	if len(display) != len(stored) {
		display = stored
	}
	out := slices.Clone(display)
	for i, row := range out {
		if service, modes, found := strings.Cut(row, ": "); found {
			out[i] = p.Name(service) + ": " + modes
		}
	}
	return out
}
