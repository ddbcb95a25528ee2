package sequence

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	maxWarnings  = 5    // people read these
	maxTransient = 2000 // as for any other effect
)

// gap is a verdict that a subject has between two writes, and neither before nor after the change.
type gap struct {
	subject   *subject
	direction policy.Direction
	passes    bool

	peer  *effect.Party // nil for a lookup
	ports portset.Set
	name  string // that is looked up
}

// String describes the calls or lookups of a gap.
func (g gap) String() string {
	if g.peer == nil {
		return fmt.Sprintf("lookups of %s by %s", g.name, g.subject.Party)
	}
	client, server := g.subject.Party, g.peer
	if g.direction == policy.Ingress {
		client, server = server, client
	}
	words := g.subject.planner.universe.Words
	return fmt.Sprintf("%s → %s (%s)", client.Display(words), server.Display(words), g.ports)
}

// warnings describes the first gap of each end and outcome.
func warnings(gaps []gap) []string {
	type topic struct {
		subject          *subject
		direction        policy.Direction
		passes, isLookup bool
	}
	first, hasMore := map[topic]string{}, map[topic]bool{}
	for _, g := range gaps {
		key := topic{g.subject, g.direction, g.passes, g.peer == nil}
		if first[key] == "" {
			first[key] = g.String()
		}
		hasMore[key] = hasMore[key] || g.String() != first[key]
	}

	const prefix = "no safe order of writes was found: while the change is written, "
	var out []string
	for key, text := range first {
		if hasMore[key] {
			text += " and others"
		}
		if key.passes {
			out = append(out, prefix+text+" can pass")
		} else {
			out = append(out, prefix+text+" can be denied")
		}
	}

	out = ordered.Union(out)
	if len(out) > maxWarnings {
		out = append(out[:maxWarnings-1], fmt.Sprintf("%s%d more verdicts can be wrong", prefix, len(out)-maxWarnings+1))
	}
	return out
}

// transient lists gaps as an effect, or returns nil if there are none.
func transient(gaps []gap) *api.Effect {
	if len(gaps) == 0 {
		return nil
	}
	out, listed := &api.Effect{}, map[string]bool{}
	for _, g := range gaps {
		row := g.row()
		key := fmt.Sprint(row)
		if listed[key] {
			continue
		}
		out.Truncated = len(out.Changes) == maxTransient
		if out.Truncated {
			break
		}
		listed[key] = true
		out.Changes = append(out.Changes, row)
	}
	return out
}

func (g gap) row() api.PermissionChange {
	row := api.PermissionChange{Service: g.subject.Name, Direction: g.direction.String(), Peer: g.name}
	what := "DNS lookups"
	if g.peer != nil {
		row.Peer, what = g.peer.Name, g.ports.String()
	}
	if g.passes {
		row.Gains = what
	} else {
		row.Loses = what
	}
	return row
}
