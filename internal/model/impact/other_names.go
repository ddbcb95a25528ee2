package impact

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// stillPassing returns a warning for each recorded call to a name that loses its rule, and stays allowed by a rule for its
// address or for another name of that. The effect lists the loss alone, because policies do not say where a name leads.
func (c *comparison) stillPassing() (out []string) {
	if len(c.Diff) == 0 || c.PoliciesUnknown {
		return nil
	}
	now, next := c.briefWorld(c.before), c.briefWorld(c.before.With(c.After, c.Modes))
	egress := func(w simulate.World, e simulate.Edge) (d policy.SideDecision, allowed bool) {
		both, _, known := w.Strictest(&e)
		return both.Egress, known && both.Egress.Verdict == policy.Allow
	}

	for i := 0; i < len(c.Edges) && len(out) < change.MaxWarnings; i++ {
		e := &c.Edges[i]
		if !isCallByName(e) {
			continue
		}
		seen := c.Resolve(e)
		alone := nameAlone(seen, e.Server.Name)
		if _, keepsRule := egress(next, alone); keepsRule {
			continue
		}
		if before, allowed := egress(now, alone); !allowed || !before.Isolated {
			continue
		}
		if d, allowed := egress(c.next, seen); allowed {
			out = append(out, fmt.Sprintf("%s loses its rule, but stays allowed: %s matches its address, or another name of that address",
				c.edgeText(e), d.Rule))
		}
	}
	return out
}

// isCallByName reports whether the server of an edge is one outside name.
func isCallByName(e *flow.Edge) bool {
	return e.Server.Kind == identity.World && e.Server.Name != "" && len(e.MergedNames()) == 0
}

// nameAlone returns an edge as it would be if its server had no other name, and addresses that no rule names.
func nameAlone(e simulate.Edge, name string) simulate.Edge {
	e.Names, e.Servers = []string{name}, slices.Clone(e.Servers)
	for i, server := range e.Servers {
		e.Servers[i] = identity.Peer{Addr: directory.SomeHost}
		if server.Addr.Is6() {
			e.Servers[i].Addr = directory.SomeHost6
		}
	}
	return e
}
