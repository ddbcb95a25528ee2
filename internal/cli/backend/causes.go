package backend

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
)

// A daemon numbers the writes that it sees by the pauses between them, and knows only their field manager. The journals
// know the commands. Every response therefore gives the writes of a command its number and its user.

const (
	// maxSkew is above the difference between the clocks of a user and a node.
	maxSkew = time.Minute
	// maxTeamJournals limits the journals that one response reads besides the central one.
	maxTeamJournals = 20
)

// cause is the entry of a command, with the journal that has it.
type cause struct {
	*policyhistory.Entry
	journal *journal
}

// distance returns how long before or after the command a node saw something.
func (c *cause) distance(at time.Time) time.Duration {
	return max(cmp.Or(c.Began, c.Time).Sub(at), at.Sub(c.Time), 0)
}

// made reports whether the command made a generation of the daemons.
func (c *cause) made(number uint64, at time.Time) bool {
	return slices.Contains(c.Generations, number) && c.distance(at) < maxSkew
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
	for i, causes := range causesOf(changes, commands) {
		for j, e := range changes[i].Policies {
			isNew := e.Namespace != "" && e.Namespace != policyhistory.CentralJournal && !slices.Contains(namespaces, e.Namespace)
			if causes[j] == nil && mayBePlugin(changes[i].Who) && isNew && len(namespaces) < maxTeamJournals {
				namespaces = append(namespaces, e.Namespace)
			}
		}
	}
	for _, namespace := range namespaces {
		commands = append(commands, b.commandsIn(ctx, namespace)...)
	}
	return commands
}

// causesOf returns the command of each edit that one node saw: for each change, those of its policies and then those of its
// modes. It is nil for an edit of another tool. Each write explains one edit, which is the nearest in time.
func causesOf(changes []api.ObjectChange, commands []*cause) [][]*cause {
	type write struct {
		*cause
		index int
	}
	type match struct {
		write
		change, edit int
	}
	var matches []match
	out := make([][]*cause, len(changes))
	for i, c := range changes {
		out[i] = make([]*cause, len(c.Policies)+len(c.Modes))
		for _, command := range commands {
			if !mayBePlugin(c.Who) || command.distance(c.Time) >= maxSkew {
				continue
			}
			writes := command.Writes()
			for j, seen := range c.Policies {
				if k := slices.IndexFunc(writes, func(w api.PolicyText) bool { return isEdit(w, seen) }); k >= 0 {
					matches = append(matches, match{write{command, k}, i, j})
				}
			}
			for j, seen := range c.Modes {
				if k := slices.Index(command.Modes, seen); k >= 0 {
					matches = append(matches, match{write{command, len(writes) + k}, i, len(c.Policies) + j})
				}
			}
		}
	}

	slices.SortStableFunc(matches, func(a, b match) int {
		return cmp.Compare(a.distance(changes[a.change].Time), b.distance(changes[b.change].Time))
	})
	used := map[write]bool{}
	for _, m := range matches {
		if !used[m.write] && out[m.change][m.edit] == nil {
			used[m.write], out[m.change][m.edit] = true, m.cause
		}
	}
	return out
}

// mayBePlugin reports whether a list of field managers has one of the plugin. A deletion has no manager.
func mayBePlugin(managers string) bool {
	names := strings.FieldsFunc(managers, func(r rune) bool { return r == ' ' || r == ',' })
	return len(names) == 0 || slices.Contains(names, fieldManager) || slices.Contains(names, lastingManager)
}

// isEdit reports whether the edit in an entry is the one that a daemon saw.
func isEdit(written api.PolicyText, seen api.PolicyEdit) bool {
	switch {
	case written.PolicyName != seen.PolicyName || (written.After == "") != seen.Removed:
		return false
	case seen.Before == "" || seen.Before == policyhistory.OmittedText:
		return (written.Before == "") == (seen.Before == "")
	}
	before, err := decode(seen.Before)
	return err == nil && written.Before == before.version()
}
