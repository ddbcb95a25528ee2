package backend

import (
	"context"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
)

// firstObjectChange separates the numbers in the history. Those of api.ObjectChange are Unix times and above it, and
// the generations of a daemon are below it.
const firstObjectChange = 1_000_000_000

// objectHistory returns the daemon's history of API objects, limited to the selected namespace.
func (b *Cluster) objectHistory(ctx context.Context) (api.ObjectHistory, error) {
	h, err := b.daemon.ObjectHistory(ctx)
	namespace := b.options.Scope()
	if err != nil || namespace == "" {
		return h, err
	}
	for i := range h.Changes {
		c := &h.Changes[i]
		c.Policies = slices.DeleteFunc(c.Policies, func(p api.PolicyEdit) bool { return p.Namespace != namespace })
		c.Modes = slices.DeleteFunc(c.Modes, func(m api.ModeEdit) bool { return m.Namespace != namespace })
	}
	h.Changes = slices.DeleteFunc(h.Changes, func(c api.ObjectChange) bool { return len(c.Policies)+len(c.Modes) == 0 })
	return h, nil
}

// history merges the changes of objects with the daemon's generations, newest first.
func (b *Cluster) history(ctx context.Context, limit int) ([]api.Generation, error) {
	list, err := b.daemon.History(ctx, limit)
	if err != nil {
		return nil, err
	}
	h, err := b.objectHistory(ctx)
	for _, c := range h.Changes {
		g := generationOf(c)
		g.Changes = nil
		list = append(list, g)
	}
	slices.SortStableFunc(list, func(a, b api.Generation) int { return b.Time.Compare(a.Time) })
	if limit > 0 {
		list = list[:min(limit, len(list))]
	}
	return list, err
}

func (b *Cluster) objectChange(ctx context.Context, number uint64) ([]api.Generation, error) {
	h, err := b.objectHistory(ctx)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(h.Changes, func(c api.ObjectChange) bool { return c.Number == number }); i >= 0 {
		return []api.Generation{generationOf(h.Changes[i])}, nil
	}
	return nil, api.Errorf(api.NotFound, "change %d is not known; list changes with: kubectl bulkhead policy history", number)
}

func generationOf(c api.ObjectChange) api.Generation {
	g := api.Generation{Number: c.Number, Time: c.Time, Cause: "kubernetes", Who: "the Kubernetes API", Modes: len(c.Modes)}
	var names []string
	for _, p := range c.Policies {
		what, count := "changed", &g.Changed
		if p.Removed {
			what, count = "removed", &g.Removed
		} else if p.Before == "" {
			what, count = "created", &g.Created
		}
		*count++
		g.Changes, names = append(g.Changes, api.GenerationChange{Name: describe(p.PolicyName), What: what}), append(names, describe(p.PolicyName))
	}
	for _, m := range c.Modes {
		name := "mode of " + modeSubject(m.Namespace, m.Service)
		g.Changes, names = append(g.Changes, api.GenerationChange{Name: name, What: modeTransition(m.Before, m.Mode)}), append(names, name)
	}
	if len(names) > 3 {
		names = append(names[:3], "…")
	}
	g.Message = strings.Join(names, ", ")
	return g
}

// planRollback restores objects to their state after a change, or before the latest one. It returns nil if the
// rollback is about a generation of the daemon.
func (b *Cluster) planRollback(ctx context.Context, r api.ApplyRequest) (*plan, error) {
	if r.Pending != 0 || r.Generation != nil && *r.Generation < firstObjectChange {
		return nil, nil
	}
	h, err := b.objectHistory(ctx)
	if err != nil {
		return nil, err
	}
	if r.Generation == nil {
		if own, err := b.generationIsLatest(ctx, h); own || err != nil {
			return nil, err
		}
		return b.planUndo(ctx, h.Changes[:1])
	}
	if *r.Generation < h.Since {
		return nil, api.Errorf(api.NotFound, "change %d is older than the daemon's history; apply the earlier manifests instead", *r.Generation)
	}
	return b.planUndo(ctx, slices.DeleteFunc(h.Changes, func(c api.ObjectChange) bool { return c.Number <= *r.Generation }))
}

// generationIsLatest reports whether a generation of the daemon is the latest change. It fails if the latest change is
// unknown, because objects may have changed before the daemon's history begins.
func (b *Cluster) generationIsLatest(ctx context.Context, h api.ObjectHistory) (bool, error) {
	own, err := b.daemon.History(ctx, 1)
	switch {
	case err != nil:
		return false, err
	case len(own) > 0 && own[0].State == "pending":
		return true, nil
	case len(h.Changes) > 0:
		return len(own) > 0 && own[0].Time.After(h.Changes[0].Time), nil
	case len(own) > 0 && uint64(own[0].Time.Unix()) >= h.Since:
		return true, nil
	}
	return false, api.Errorf(api.NotFound, "nothing has changed since the daemon started; apply the earlier manifests, or name a generation from: kubectl bulkhead policy history")
}

// planUndo reverts changes, which are ordered newest first.
func (b *Cluster) planUndo(ctx context.Context, changes []api.ObjectChange) (*plan, error) {
	r := change.Undo(changes)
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
	return p, nil
}
