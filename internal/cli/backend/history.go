package backend

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// objectHistory returns the daemon's history of API objects, limited to the selected namespace.
func (b *Cluster) objectHistory(ctx context.Context) (history.Log, error) {
	h, err := b.daemon.ObjectHistory(ctx)
	return history.OfObjects(h, b.options.Scope()), err
}

// history merges the changes of objects with the daemon's generations, newest first.
func (b *Cluster) history(ctx context.Context, limit int) ([]api.Generation, error) {
	list, err := b.daemon.History(ctx, limit)
	if b.graphs.Load() != nil { // a team sees only its own journal
		return b.journalHistory(ctx, limit)
	}
	if err != nil {
		return nil, err
	}
	h, err := b.daemon.ObjectHistory(ctx)
	h.Changes = append(h.Changes, h.Earlier...)
	more, _ := history.OfObjects(h, b.options.Scope()).List(limit) // this log is in memory, so listing it cannot fail
	b.attribute(ctx, more, h.Changes)
	list = append(list, more...)
	slices.SortStableFunc(list, func(a, b api.Generation) int { return b.Time.Compare(a.Time) })
	if limit > 0 {
		list = list[:min(limit, len(list))]
	}
	return list, err
}

func (b *Cluster) journalHistory(ctx context.Context, limit int) ([]api.Generation, error) {
	j, err := b.readJournal(ctx, b.ownJournal())
	if err != nil {
		return nil, err
	}
	return history.OfEntries(j.entries, func(history.Entry) bool { return true }).List(limit)
}

// historyWith returns the history that a number belongs to, and its changes of objects if it is the daemon's.
func (b *Cluster) historyWith(ctx context.Context, number uint64) (history.Log, []api.ObjectChange, error) {
	if number < history.FirstEntry {
		h, err := b.daemon.ObjectHistory(ctx)
		h.Changes = append(h.Changes, h.Earlier...)
		return history.OfObjects(h, b.options.Scope()), h.Changes, err
	}
	matches := func(e history.Entry) bool { return e.Number == number }
	j, err := b.findJournal(ctx, matches)
	if err != nil {
		return history.Log{}, nil, err
	}
	return history.OfEntries(j.entries, matches), nil, nil
}

func (b *Cluster) objectChange(ctx context.Context, number uint64) ([]api.Generation, error) {
	objects, changes, err := b.historyWith(ctx, number)
	if err != nil {
		return nil, err
	}
	g, err := objects.Show(number)
	rows := []api.Generation{g}
	b.attribute(ctx, rows, changes)
	return rows, err
}

// planRollback restores objects to their state after a change, or before the latest one. It returns nil if the
// rollback is about a generation of the daemon.
func (b *Cluster) planRollback(ctx context.Context, r api.ApplyRequest) (*plan, error) {
	numbered := r.Generation != nil // the user named the generation
	if r.Pending != 0 || (numbered && *r.Generation < history.FirstObjectChange) {
		return nil, nil
	}
	if numbered && *r.Generation >= history.FirstEntry {
		return nil, api.Errorf(api.BadRequest, "%d is the number of a single change; to revert it: %s",
			*r.Generation, command.Undo(*r.Generation))
	}
	objects, err := b.objectHistory(ctx)
	if err != nil {
		return nil, err
	}
	newest, err := b.newestGeneration(ctx)
	if err != nil {
		return nil, err
	}
	if !numbered && history.GenerationIsLatest(newest, objects) {
		return nil, nil
	}
	past, err := objects.Rollback(r.Generation)
	if err != nil {
		return nil, err
	}
	if numbered && len(newest) > 0 && uint64(newest[0].Time.Unix()) > past.Generation {
		past.Warnings = append(past.Warnings, fmt.Sprintf(
			"the nodes store the later generation %d, which stays; see: kubectl bulkhead policy history", newest[0].Number))
	}
	return b.planPast(ctx, objects, past)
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
func (b *Cluster) planPast(ctx context.Context, objects history.Log, past *history.Past) (*plan, error) {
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
