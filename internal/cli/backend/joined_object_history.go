package backend

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// entriesPerSecond converts the number of a command to the unit of a daemon's numbers.
const entriesPerSecond = policyhistory.FirstEntry / policyhistory.FirstObjectChange

// joinedObjectHistory is a daemon's history of objects, in which each command is one change.
type joinedObjectHistory struct {
	seen     api.ObjectHistory
	commands []*cause
	changes  []*joinedChange // newest first
}

// joinedChange has the edits of one command, or those that other tools made in one change of the daemon.
type joinedChange struct {
	api.ObjectChange
	command *cause   // nil for other tools
	parts   []uint64 // the daemon's numbers, oldest first

	age      int  // how many of the daemon's changes follow its last part
	followed bool // the daemon has seen all edits since its first part
}

func (b *Cluster) joinedObjectHistory(ctx context.Context) (*joinedObjectHistory, error) {
	seen, err := b.daemon.ObjectHistory(ctx)
	return join(seen, b.commandsFor(ctx, slices.Concat(seen.Changes, seen.Earlier))), err
}

// join keeps the daemon's order, because its numbers do not compare with those of commands.
func join(seen api.ObjectHistory, commands []*cause) *joinedObjectHistory {
	all := slices.Concat(seen.Changes, seen.Earlier)
	h := &joinedObjectHistory{seen: seen, commands: commands}

	byNumber := map[uint64]*joinedChange{}
	for i, causes := range slices.Backward(policyhistory.CausesOf(all, h.commands)) {
		for j, by := range causes {
			first := api.ObjectChange{Number: all[i].Number, Time: all[i].Time, Who: all[i].Who, Late: all[i].Late}
			if by != nil {
				first.Number = by.Number
			}
			if byNumber[first.Number] == nil {
				byNumber[first.Number] = &joinedChange{ObjectChange: first, command: by, followed: i < len(seen.Changes)}
				h.changes = append(h.changes, byNumber[first.Number])
			}
			byNumber[first.Number].add(all[i], j)
			byNumber[first.Number].age = i
		}
	}

	slices.SortFunc(h.changes, func(a, b *joinedChange) int {
		return cmp.Or(cmp.Compare(a.age, b.age), cmp.Compare(b.Number, a.Number))
	})
	return h
}

// add takes an edit of a part, by its index in the result of [policyhistory.CausesOf].
func (c *joinedChange) add(part api.ObjectChange, edit int) {
	c.parts = slices.Compact(append(c.parts, part.Number))
	if edit >= len(part.Policies) {
		c.Modes = append(c.Modes, part.Modes[edit-len(part.Policies)])
		return
	}
	e := part.Policies[edit]
	if i := slices.IndexFunc(c.Policies, func(o api.PolicyEdit) bool { return o.PolicyName == e.PolicyName }); i >= 0 {
		c.Policies[i].Removed = e.Removed // the earlier edit wrote an intermediate version
	} else {
		c.Policies = append(c.Policies, e)
	}
}

func isFollowed(c *joinedChange) bool { return c.followed }

// only returns the changes that satisfy a condition.
func (h *joinedObjectHistory) only(wanted func(*joinedChange) bool) api.ObjectHistory {
	out := api.ObjectHistory{Since: h.seen.Since}
	for _, c := range h.changes {
		if wanted(c) {
			out.Changes = append(out.Changes, c.ObjectChange)
		}
	}
	return out
}

// commandOf returns the command that has a number, or whose writes the daemon has given that number. It returns nil if
// the number is unknown, or belongs to the change of another tool.
func (h *joinedObjectHistory) commandOf(n uint64) (*cause, error) {
	if i := slices.IndexFunc(h.changes, func(c *joinedChange) bool { return c.Number == n }); i >= 0 {
		return h.changes[i].command, nil
	}
	var found *cause
	for _, c := range h.changes {
		if !slices.Contains(c.parts, n) {
			continue
		}
		if found != nil {
			return nil, api.Errorf(api.Conflict, "%d stands for several commands, such as the changes %s and %s; to revert the latest: %s",
				n, command.ChangeName(c.Number), command.ChangeName(found.Number), command.Undo(found.Number))
		}
		found = c.command
	}
	return found, nil
}

// after returns the changes that followed a command. Any other number in the range of commands is a time.
func (h *joinedObjectHistory) after(n uint64) (api.ObjectHistory, error) {
	end := slices.IndexFunc(h.changes, func(c *joinedChange) bool { return c.Number == n })
	isSeen := end >= 0 && h.changes[end].followed // Since cannot show that, because it may be ahead of the clock
	if end < 0 {
		end = slices.IndexFunc(h.changes, func(c *joinedChange) bool {
			return c.command != nil && c.Number < n || c.command == nil && uint64(c.Time.UnixMilli()) <= n
		})
	}
	later := h.changes
	if end >= 0 {
		later = later[:end]
	}

	isTooEarly := !isSeen && n/entriesPerSecond < h.seen.Since
	if isTooEarly || slices.ContainsFunc(later, func(c *joinedChange) bool { return !c.followed }) {
		return api.ObjectHistory{}, notFollowed(n)
	}
	return h.only(func(c *joinedChange) bool { return slices.Contains(later, c) }), nil
}

func notFollowed(n uint64) error {
	return api.Errorf(api.NotFound, "the daemon has not followed all changes since change %s; "+
		"undo the later ones, or apply the earlier manifests", command.ChangeName(n))
}

// records gives the changes in a page of the nodes' history the numbers and users of their commands.
func (b *Cluster) records(r *http.Request) (*http.Response, error) {
	resp, err := b.forward(r)
	if err != nil || resp.StatusCode != http.StatusOK {
		return resp, err
	}
	defer resp.Body.Close()
	var page api.Records
	if err = json.NewDecoder(resp.Body).Decode(&page); err == nil && len(page.Changes) > 0 {
		b.joinRecords(r.Context(), &page)
	}
	return respondInstead(resp, page, err)
}

func (b *Cluster) joinRecords(ctx context.Context, page *api.Records) {
	rows := map[string][]*api.RecordedChange{} // by node
	seen := map[string][]api.ObjectChange{}
	var all []api.ObjectChange
	for i, r := range page.Changes {
		var c api.ObjectChange
		if r.Cause == state.SourceKubernetes {
			c = policyhistory.ObjectChangeOf(r)
		}
		rows[r.Node], seen[r.Node] = append(rows[r.Node], &page.Changes[i]), append(seen[r.Node], c)
		all = append(all, c)
	}
	commands := b.commandsFor(ctx, all)

	type rowKey struct {
		node string
		time int64
	}
	numbers := map[rowKey]uint64{}
	for node, list := range rows {
		for i, causes := range policyhistory.CausesOf(seen[node], commands) {
			r := list[i]
			if j := slices.IndexFunc(commands, func(c *cause) bool { return c.made(r.Number, r.Time) }); j >= 0 {
				causes = commands[j : j+1]
			}
			causes = slices.Compact(causes)
			if len(causes) == 1 && causes[0] != nil {
				r.Number, r.Who = causes[0].Number, cmp.Or(causes[0].Who, r.Who)
				numbers[rowKey{node, r.Time.UnixMilli()}] = r.Number
			}
		}
	}
	for i, f := range page.Calls {
		page.Calls[i].Change = cmp.Or(numbers[rowKey{f.Node, f.ChangedAt.UnixMilli()}], f.Change)
	}
}
