package backend

import (
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
)

// A daemon numbers the writes that it sees by the pauses between them, and knows only their field manager. The journals
// know the commands. Every response therefore gives the writes of a command its number and its user.

// maxTeamJournals limits the journals that one response reads besides the central one.
const maxTeamJournals = 20

// cause is the entry of a command, with the journal that has it.
type cause struct {
	*policyhistory.Entry
	journal *journal
}

// made reports whether the command made a generation of the daemons.
func (c *cause) made(number uint64, at time.Time) bool {
	return slices.Contains(c.Generations, number) && c.IsNear(at)
}

// commandsIn returns the commands of a journal. After an error there are none, so changes stay as the daemon saw them.
func (b *Cluster) commandsIn(ctx context.Context, namespace string) (out []*cause) {
	j, err := b.readJournal(ctx, namespace)
	if err != nil {
		return nil
	}
	for _, e := range j.entries {
		if namespace != policyhistory.CentralJournal {
			e.Who = "" // a team can write any name
		}
		if e.Number >= policyhistory.FirstEntry {
			out = append(out, &cause{&e, j})
		}
	}
	return out
}

// commandsFor returns the commands of the central journal, and those of the teams that may have made other edits.
func (b *Cluster) commandsFor(ctx context.Context, changes []api.ObjectChange) []*cause {
	commands := b.commandsIn(ctx, policyhistory.CentralJournal)
	var namespaces []string
	for i, causes := range policyhistory.CausesOf(changes, commands) {
		for j, e := range changes[i].Policies {
			isNew := e.Namespace != "" && e.Namespace != policyhistory.CentralJournal && !slices.Contains(namespaces, e.Namespace)
			if causes[j] == nil && policyhistory.MayBePlugin(changes[i].Who) && isNew && len(namespaces) < maxTeamJournals {
				namespaces = append(namespaces, e.Namespace)
			}
		}
	}
	for _, namespace := range namespaces {
		commands = append(commands, b.commandsIn(ctx, namespace)...)
	}
	return commands
}
