package backend

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

// policyHistory merges the commands, the changes of objects by other tools and the daemon's generations, newest first.
func (b *Cluster) policyHistory(ctx context.Context, limit int) ([]api.Generation, error) {
	list, err := b.daemon.History(ctx, limit)
	if b.graphs.Load() != nil { // a team sees only its own journal
		return b.policyHistoryOfJournal(ctx, limit)
	}
	if err != nil {
		return nil, err
	}
	h, err := b.joinedObjectHistory(ctx)

	// Only the daemon can confirm what the journal of a team says.
	for _, c := range h.commands {
		i := slices.IndexFunc(h.changes, func(x *joinedChange) bool { return x.command == c })
		if !c.Concerns(b.options.Scope()) || (i < 0 && c.journal.Namespace != policyhistory.CentralJournal) {
			continue
		}
		row := c.asSeen(c.Row())
		if row.Who == "" && i >= 0 {
			row.Who = h.changes[i].Who
		}
		list = slices.DeleteFunc(list, func(g api.Generation) bool { return c.made(g.Number, g.Time) })
		list = append(list, row)
	}

	others, _ := policyhistory.OfObjects(h.only(isOfOtherTool), b.options.Scope()).List(limit) // this log is in memory, so listing it cannot fail
	list = append(list, others...)
	slices.SortStableFunc(list, func(a, b api.Generation) int { return b.Time.Compare(a.Time) })
	return limited(list, limit), err
}

// asSeen gives the row of a command that wrote objects the cause that all changes of objects have.
func (c *cause) asSeen(row api.Generation) api.Generation {
	row.Command = row.Cause
	if len(c.Policies)+len(c.Modes) > 0 {
		row.Cause = state.SourceKubernetes
	}
	return row
}

func isOfOtherTool(c *joinedChange) bool { return c.command == nil }

// limited returns the first rows of a list, or all if limit is 0.
func limited(list []api.Generation, limit int) []api.Generation {
	if limit > 0 {
		return list[:min(limit, len(list))]
	}
	return list
}

func (b *Cluster) policyHistoryOfJournal(ctx context.Context, limit int) ([]api.Generation, error) {
	j, err := b.readJournal(ctx, b.ownJournal())
	if err != nil {
		return nil, err
	}
	list := []api.Generation{}
	for _, e := range j.entries {
		list = append(list, e.Row())
	}
	return limited(list, limit), nil
}

// objectChange returns a command, or a change of objects by another tool.
func (b *Cluster) objectChange(ctx context.Context, number uint64) ([]api.Generation, error) {
	c, h, err := b.findCommand(ctx, number)
	if err != nil {
		return nil, err
	}
	if c != nil {
		g, err := policyhistory.OfEntries([]policyhistory.Entry{*c.Entry}, anyEntry).Show(c.Number)
		g.Command = g.Cause
		if number != c.Number { // the number is that of a daemon
			g = c.asSeen(g)
		}
		return []api.Generation{g}, err
	}

	g, err := policyhistory.OfObjects(h.only(isOfOtherTool), b.options.Scope()).Show(number)
	return []api.Generation{g}, err
}

// planRollback restores objects to their state after a change, or before the latest one. It returns nil if the
// rollback is about a generation of the daemon.
func (b *Cluster) planRollback(ctx context.Context, r api.ApplyRequest) (*plan, error) {
	numbered := r.Generation != nil // the user named the generation
	if r.Pending != 0 || (numbered && *r.Generation < policyhistory.FirstObjectChange) {
		return nil, nil
	}
	h, err := b.joinedObjectHistory(ctx)
	if err != nil {
		return nil, err
	}
	newest, err := b.newestGeneration(ctx)
	if err != nil {
		return nil, err
	}

	// The numbers of commands and those of the daemon do not compare, so a rollback to a command gets only the later changes.
	changes, to := h.seen, r.Generation
	var second uint64 // of the state to restore, in Unix time
	switch {
	case !numbered:
		changes = h.only(isFollowed)
	case *to >= policyhistory.FirstEntry:
		if changes, err = h.after(*to); err != nil {
			return nil, err
		}
		second, to = *to/entriesPerSecond, &changes.Since
	default:
		second = *to
	}
	objects := policyhistory.OfObjects(changes, b.options.Scope())
	if !numbered && policyhistory.GenerationIsLatest(newest, objects) {
		return nil, nil
	}

	past, err := objects.Rollback(to)
	if err != nil {
		return nil, err
	}
	if numbered && len(newest) > 0 && uint64(newest[0].Time.Unix()) > second {
		past.Warnings = append(past.Warnings, fmt.Sprintf(
			"the nodes store the later generation %d, which stays; see: kubectl bulkhead policy history", newest[0].Number))
	}
	p, err := b.planPast(ctx, objects, past)
	if err != nil {
		return nil, err
	}
	return p, b.revertReplaced(ctx, p, h.replacedBy(past.Numbers, b.options.Scope()))
}

// newestGeneration returns the daemon's newest generation as a list of one. The list is empty if there is no generation,
// or if the newest one changed nothing in the selected namespace.
func (b *Cluster) newestGeneration(ctx context.Context) ([]api.Generation, error) {
	newest, err := b.daemon.History(ctx, 1)
	if err != nil || len(newest) == 0 || b.options.Scope() == "" {
		return newest, err
	}
	g, err := b.daemon.Generation(ctx, newest[0].Number)
	inScope := func(c api.GenerationChange) bool { return strings.Contains(c.Name, " "+b.options.Scope()+"/") }
	if !slices.ContainsFunc(g.Changes, inScope) {
		return nil, err
	}
	return newest, err
}

// planPast returns the plan that restores objects to an earlier state.
func (b *Cluster) planPast(ctx context.Context, objects policyhistory.Log, past *policyhistory.Past) (*plan, error) {
	r, err := objects.Request(past)
	if err != nil {
		return nil, err
	}
	p, err := b.planObjects(ctx, api.ApplyRequest{Names: r.Names, ModeLabels: r.ModeLabels}, nil, change.Options{Preview: true})
	if err != nil {
		return nil, err
	}
	for _, f := range r.Files { // not parsed as policies, because an earlier version may be invalid
		o, err := decode(f.Data)
		if err != nil {
			return nil, api.Errorf(api.Internal, "earlier version of %s: %v", f.Name, err)
		}
		p.puts = append(p.puts, generated(o))
	}
	p.warnings = past.Warnings
	return p, nil
}
