package backend

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// target is a change of Kubernetes objects that is to be undone.
type target struct {
	*policyhistory.Target
	entry   policyhistory.Entry
	journal string // the namespace of the journal that records the undo
}

// ownJournal returns the namespace of the journal of a user who may not write the central one.
func (b *Cluster) ownJournal() string {
	return cmp.Or(b.options.Scope(), b.options.DefaultNamespace(), policy.DefaultNamespace)
}

// findJournal returns the first journal that the user can read and that has a matching entry, or else an empty one.
func (b *Cluster) findJournal(ctx context.Context, matches func(policyhistory.Entry) bool) (*journal, error) {
	for _, namespace := range []string{policyhistory.CentralJournal, b.ownJournal()} {
		j, err := b.readJournal(ctx, namespace)
		if api.HasCode(err, api.Denied) {
			continue
		}
		if err != nil || slices.ContainsFunc(j.entries, matches) {
			return j, err
		}
	}
	return &journal{}, nil
}

// findCommand returns the command that has a number, or a part of which a daemon has given that number. If there is none,
// it returns the history of objects instead, unless the number is that of a generation.
func (b *Cluster) findCommand(ctx context.Context, n uint64) (*cause, *joinedObjectHistory, error) {
	switch {
	case n < policyhistory.FirstObjectChange:
		g, _ := b.daemon.Generation(ctx, n) // the daemon reports an unknown one when it gets the request
		for _, c := range b.commandsIn(ctx, policyhistory.CentralJournal) {
			if c.made(n, g.Time) {
				return c, nil, nil
			}
		}
		return nil, nil, nil
	case n >= policyhistory.FirstEntry: // this needs no daemon
		j, err := b.findJournal(ctx, func(e policyhistory.Entry) bool { return e.Number == n })
		if err != nil {
			return nil, nil, err
		}
		if i := indexOf(j.entries, n); i >= 0 {
			return &cause{&j.entries[i], j}, nil, nil
		}
	}

	h, err := b.joinedObjectHistory(ctx)
	if err != nil && n < policyhistory.FirstEntry {
		return nil, nil, err
	}
	c, err := h.commandOf(n)
	if c == nil && n >= policyhistory.FirstEntry {
		err = policyhistory.Unknown(n)
	}
	return c, h, err
}

func anyEntry(policyhistory.Entry) bool { return true }

// findTarget returns change n or, if n is 0, the user's latest change in the selected namespace. It returns nil if that
// is a generation of the daemon.
func (b *Cluster) findTarget(ctx context.Context, n uint64) (*target, error) {
	if n == 0 {
		return b.latestTarget(ctx)
	}
	switch c, h, err := b.findCommand(ctx, n); {
	case err != nil:
		return nil, err
	case c != nil:
		return targetIn(c.journal.Namespace, c.journal.entries, c.Number, anyEntry)
	case h != nil:
		return b.observedTarget(ctx, h, n)
	}
	return nil, nil
}

func (b *Cluster) latestTarget(ctx context.Context) (*target, error) {
	user := b.kube.User(ctx)
	isOwn := func(e policyhistory.Entry) bool { return e.Who == user && e.Concerns(b.options.Scope()) }
	j, err := b.findJournal(ctx, isOwn)
	if err != nil || b.generationIsLatest(ctx, j) {
		return nil, err
	}
	return targetIn(j.Namespace, j.entries, 0, isOwn)
}

func targetIn(journal string, entries []policyhistory.Entry, n uint64, own func(policyhistory.Entry) bool) (*target, error) {
	t, err := policyhistory.OfEntries(entries, own).Target(n)
	if err != nil {
		return nil, err
	}
	return &target{t, entries[indexOf(entries, t.Number)], journal}, nil
}

// generationIsLatest reports whether the daemon has a change by the user, such as the emergency switch, that is later
// than all entries. An earlier generation may be part of an entry.
func (b *Cluster) generationIsLatest(ctx context.Context, j *journal) bool {
	var since time.Time
	if len(j.entries) > 0 {
		since = j.entries[0].Time
	}
	newest, _ := b.daemon.History(ctx, 1) // objects must also be writable while no daemon answers
	if len(newest) == 0 || !newest[0].Time.After(since) {
		return false
	}
	p, err := b.daemon.Preview(ctx, api.ApplyRequest{Do: api.DoUndo})
	if p.Reversal == nil {
		return api.HasCode(err, api.Conflict) // the user needs to see why
	}
	return p.Reversal.Change.Time.After(since) && p.Reversal.Change.Who == b.kube.User(ctx)
}

// observedTarget returns a change that another tool has made.
func (b *Cluster) observedTarget(ctx context.Context, h *joinedObjectHistory, n uint64) (*target, error) {
	if slices.ContainsFunc(h.seen.Earlier, func(c api.ObjectChange) bool { return c.Number == n }) {
		return nil, api.Errorf(api.NotFound, "change %d cannot be undone, because the daemon has not followed all changes since; "+
			"apply the earlier manifests", n)
	}
	entries, err := b.observedSince(ctx, h.only(isFollowed), n)
	if err != nil {
		return nil, err
	}
	return targetIn(policyhistory.CentralJournal, entries, n, anyEntry)
}

// observedSince returns a history of objects in the selected namespace, back to change n. The daemon keeps only the
// versions that were replaced, so the result of an edit comes from the next one, or from the live object.
func (b *Cluster) observedSince(ctx context.Context, h api.ObjectHistory, n uint64) (entries []policyhistory.Entry, err error) {
	selected := func(namespace string) bool { return b.options.Scope() == "" || b.options.Scope() == namespace }
	next := map[api.PolicyName]*object{}
	for _, c := range h.Changes {
		if c.Number < n {
			break
		}
		e := policyhistory.Entry{Number: c.Number, Time: c.Time, Cause: state.SourceKubernetes, Who: "the Kubernetes API"}
		e.Modes = slices.DeleteFunc(c.Modes, func(m api.ModeEdit) bool { return !selected(m.Namespace) })
		for _, p := range slices.DeleteFunc(c.Policies, func(p api.PolicyEdit) bool { return !selected(p.Namespace) }) {
			var before *object
			after, known := next[p.PolicyName]
			if !known {
				after, err = b.find(ctx, p.PolicyName)
			}
			if err == nil && p.Before != "" {
				before, err = decode(p.Before)
			}
			if err != nil {
				return nil, err
			}
			next[p.PolicyName] = before
			e.Policies = append(e.Policies, api.PolicyText{PolicyName: p.PolicyName, Before: before.version(), After: after.version()})
		}
		if len(e.Policies)+len(e.Modes) > 0 {
			entries = append(entries, e)
		}
	}
	return entries, err
}
