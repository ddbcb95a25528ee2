package protect

import (
	"context"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// HasNoFile implements [rollout.Owners]. It is false in Kubernetes, where other tools write objects unseen.
func (o *owners) HasNoFile(ctx context.Context, key policy.Key) bool {
	if o.env.Backend != nil {
		return false
	}
	if o.withoutFile == nil {
		o.withoutFile = writtenByCommands(ctx, o.env.RawClient())
	}
	return o.withoutFile[key.String()]
}

// writtenByCommands returns the names of the policies that only protect, allow and deny have written since their creation.
// It leaves out those whose policy history is incomplete, or passes through another node.
func writtenByCommands(ctx context.Context, client *api.Client) map[string]bool {
	out := map[string]bool{}
	newestFirst, _ := client.History(ctx, 0) // without it, every policy may have a file
	for _, row := range newestFirst {
		if row.Created+row.Changed == 0 {
			continue
		}
		g, err := client.Generation(ctx, row.Number)
		if err != nil {
			break
		}

		isCommand := g.Cause == "apply" && (len(g.Files) == 0 || strings.HasPrefix(g.Message, rollout.Signature))
		for _, c := range g.Changes {
			if _, decided := out[c.Name]; !decided && (!isCommand || c.What == "created") {
				out[c.Name] = isCommand
			}
		}
	}
	return out
}
