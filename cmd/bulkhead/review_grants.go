package main

import (
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// printGrants prints the services that use foreign source addresses, and returns the number of proposed grants.
func (a *app) printGrants(grants []api.Grant) (proposed int) {
	for _, g := range grants {
		fmt.Fprintf(a.Out, "%s sends frames with a foreign source, which mode enforce drops\n", quoted(g.Service))
		if len(g.Sources) > 0 {
			fmt.Fprintf(a.Out, "  forwards packets from: %s\n", quoted(strings.Join(g.Sources, ", ")))
		}
		if len(g.Shared) > 0 {
			fmt.Fprintf(a.Out, "  uses as its own: %s\n", quoted(strings.Join(g.Shared, ", ")))
		}
		for _, note := range g.Notes {
			fmt.Fprintf(a.Out, "  note: %s\n", quoted(note))
		}
		if g.YAML != "" {
			proposed++
			fmt.Fprintf(a.Out, "  to grant these addresses: bulkhead alerts allow %s\n", quoted(strings.Join(append([]string{g.Alert}, g.Subjects...), " ")))
		}
	}
	return proposed
}
