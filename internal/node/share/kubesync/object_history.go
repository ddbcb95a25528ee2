package kubesync

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	maxObjectChanges      = 100     // changes
	maxObjectHistoryBytes = 4 << 20 // of their earlier policy texts
	editOverhead          = 128     // bytes counted for each edit

	// sameChange is the longest pause between the edits of one change. kubectl writes objects one by one.
	sameChange = 500 * time.Millisecond
	// recentWrite is the longest time from a write to its watch event, including the difference between clocks.
	recentWrite = 5 * time.Second
)

// objectHistory keeps the earlier versions of objects in memory, because the API server does not. The plugin uses them to
// undo a change.
type objectHistory struct {
	mu      sync.Mutex
	since   uint64             // the object history has all changes with a higher number
	highest uint64             // of the numbers that were given, also by earlier daemons
	late    bool               // that number belongs to the edits that this daemon has just found in a list
	changes []api.ObjectChange // oldest first
	sizes   []int              // of each change, in bytes
	last    time.Time          // of the latest edit
	edited  map[string]bool    // the objects of the latest change, by objectKey
	writer  string             // the author of the latest change, or else its likely one
	deleted map[string]bool    // the policies whose last edit under an earlier daemon was their deletion, by objectKey

	storing sync.Mutex
	stored  uint64 // the value of store.ListedChange

	recorded func(*desired.Plan, api.RecordedChange) // see OnChange
	retained *ledger.Table[api.ObjectChange]         // nil on a single node
	listed   *ledger.Table[listedChange]             // by number; nil on a single node
}

// ResumeHistory continues the object history of earlier daemons, whose numbers run ahead of the clock if changes follow
// quickly. It takes their latest recorded changes, newest first. Call it before Run.
func (k *API) ResumeHistory(recorded iter.Seq[api.RecordedChange]) {
	if k == nil {
		return
	}
	h := &k.objectHistory
	if err := store.ReadValue(k.store, store.ListedChange, &h.stored); err != nil {
		k.log.Warn("number of the latest change not read", "err", err)
	}

	// A number far ahead comes from a wrong clock or from damage. All nodes would adopt its successors, and keep them for ever.
	limit := uint64(k.now().Add(keepChanges).Unix())
	if h.stored > limit {
		h.stored = 0
	}
	h.highest, h.deleted = h.stored, map[string]bool{}
	for r := range recorded {
		if r.Cause != store.SourceKubernetes {
			continue
		}
		if r.Number <= limit {
			h.highest = max(h.highest, r.Number)
		}
		for _, e := range policyhistory.ObjectChangeOf(r).Policies {
			if _, hasLater := h.deleted[editKey(e)]; !hasLater {
				h.deleted[editKey(e)] = e.Removed
			}
		}
	}
	h.since = max(h.since, h.highest)
}

// reserveNumbers keeps later daemons from using the numbers up to n, even if their changes are never recorded.
func (k *API) reserveNumbers(n uint64) {
	h := &k.objectHistory
	h.storing.Lock()
	defer h.storing.Unlock()
	if n <= h.stored {
		return
	}
	if err := store.PutValue(k.store, store.ListedChange, n); err != nil {
		k.log.Warn("number of the latest change not stored", "err", err)
		return
	}
	h.stored = n
}

// ObjectHistory returns the recent changes to policies and mode labels. A change is recorded after it becomes active, so
// ObjectHistory first waits for the one in progress.
func (k *API) ObjectHistory(ctx context.Context) api.ObjectHistory {
	out := api.ObjectHistory{Changes: []api.ObjectChange{}}
	if k == nil {
		return out
	}
	k.await(ctx, func() bool { return true }) // waits only until no policy is queued
	k.objectHistory.mu.Lock()
	defer k.objectHistory.mu.Unlock()
	out.Since = k.objectHistory.since
	out.Changes = append(out.Changes, k.objectHistory.changes...)
	slices.Reverse(out.Changes)
	return out
}

// OnChange sets the function that receives each mirrored plan, with its number and author. Call it before Run.
func (k *API) OnChange(f func(*desired.Plan, api.RecordedChange)) {
	if k != nil {
		k.objectHistory.recorded = f
	}
}

// isJustWritten reports whether Manager and Managed describe the write that a watch has delivered. A write that only
// removes fields leaves no entry, so an older entry is not its own. The time in the queue does not count.
func isJustWritten(o *live.Object) bool {
	return o != nil && o.Seen.Sub(o.Managed).Abs() < recentWrite
}

// managersOf names the field managers or GitOps sources that have just written some objects.
func managersOf(keys map[string]bool, objects map[string]*live.Object) string {
	var names []string
	for key := range keys {
		if o := objects[key]; isJustWritten(o) && o.Manager != "" {
			names = append(names, cmp.Or(o.Source, o.Manager))
		}
	}
	return strings.Join(ordered.Union(names), ", ")
}

// mayShareChange is false for the plugin and another tool, because a change has one author, by which commands are recognized.
func mayShareChange(a, b string) bool {
	return a == "" || b == "" || policyhistory.MayBePlugin(a) == policyhistory.MayBePlugin(b)
}

// writtenAt returns when the API server has stored the first of some objects, so that all nodes give their change the same
// number. It returns now if no object has that time, as after a deletion.
func writtenAt(keys map[string]bool, objects map[string]*live.Object, now time.Time) time.Time {
	var first time.Time
	for key := range keys {
		if o := objects[key]; isJustWritten(o) && (first.IsZero() || o.Managed.Before(first)) {
			first = o.Managed
		}
	}
	return cmp.Or(first, now)
}

// editKey returns the objectKey of an edited policy.
func editKey(e api.PolicyEdit) string {
	return policyKey(store.PolicyRef{Key: policy.Key(e.PolicyName)})
}

// record adds the edits of a mirrored plan. If one of them was discovered by listing objects instead of by a watch
// event, its time and order are unknown. No rollback can then cross it.
func (h *objectHistory) record(p *desired.Plan, objects map[string]*live.Object, now time.Time) {
	policies, modes := p.ObjectEdits()
	keys := map[string]bool{}
	size := editOverhead * (len(policies) + len(modes))
	for _, e := range policies {
		keys[editKey(e)] = true
		size += len(e.Before)
	}
	for _, e := range modes {
		keys[objectKey(live.Namespaces, "", e.Namespace)] = true
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	// An edit continues the latest change if it follows soon and is about other objects.
	who := managersOf(keys, objects)
	writer := cmp.Or(who, h.lastAuthorOf(policies))
	continues := len(h.changes) > 0 && now.Sub(h.last) < sameChange && mayShareChange(h.writer, writer)
	isLate := false
	for key := range keys {
		// An object without a time comes from a list. So does a repeated deletion, which the cache missed before a crash.
		o := objects[key]
		isListed := o != nil && o.Seen.IsZero()
		isRepeated := o == nil && h.deleted[key]
		isLate = isLate || isListed || isRepeated
		continues = continues && !h.edited[key]
		delete(h.deleted, key)
	}
	if isLate {
		h.recordLate(p, now)
		return
	}
	if !continues {
		h.highest, h.late = h.nextNumber(writtenAt(keys, objects, now)), false
		h.changes = append(h.changes, api.ObjectChange{Number: h.highest, Time: now})
		h.sizes = append(h.sizes, 0)
		h.edited, h.writer = map[string]bool{}, ""
	}
	h.writer = cmp.Or(h.writer, writer)
	latest := len(h.changes) - 1
	c := &h.changes[latest]
	c.Policies = append(c.Policies, policies...)
	c.Modes = append(c.Modes, modes...)
	c.Who = cmp.Or(c.Who, who)
	h.recorded(p, api.RecordedChange{Number: c.Number, Who: who})
	h.last = now
	h.sizes[latest] += size
	h.keep(*c, h.sizes[latest])
	for key := range keys {
		h.edited[key] = true
	}
	h.trim()
}

// lastAuthorOf returns the author of the last change to the policies that some edits update, or "". An update that only removes
// fields has no author of its own, and is usually the undo or the next commit of that one.
func (h *objectHistory) lastAuthorOf(edits []api.PolicyEdit) string {
	updated := map[api.PolicyName]bool{}
	for _, e := range edits {
		updated[e.PolicyName] = e.Before != "" && !e.Removed
	}
	for _, c := range slices.Backward(h.changes) {
		if slices.ContainsFunc(c.Policies, func(e api.PolicyEdit) bool { return updated[e.PolicyName] }) {
			return c.Who
		}
	}
	return ""
}

// recordLate begins the object history again after a plan. The lists of several kinds can share one number.
func (h *objectHistory) recordLate(p *desired.Plan, now time.Time) {
	if !h.late {
		h.highest++
	}
	h.since = max(h.since, h.highest, uint64(now.Unix())-1)
	h.highest, h.late, h.changes, h.sizes = h.since, true, nil, nil
	h.recorded(p, api.RecordedChange{Number: h.since, Late: true})
}

// endChange makes the next edit begin a change. A commit that has waited is no part of what others wrote meanwhile.
func (h *objectHistory) endChange() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.last = time.Time{}
}

// nextNumber returns the number of a new change: its Unix time, unless that does not exceed the previous number.
func (h *objectHistory) nextNumber(now time.Time) uint64 {
	return max(uint64(now.Unix()), h.since+1, h.highest+1)
}

// trim drops the oldest changes beyond the limits.
func (h *objectHistory) trim() {
	total := 0
	for _, size := range h.sizes {
		total += size
	}
	for len(h.changes) > maxObjectChanges || total > maxObjectHistoryBytes {
		total -= h.sizes[0]
		h.since = h.changes[0].Number
		h.changes = slices.Delete(h.changes, 0, 1)
		h.sizes = slices.Delete(h.sizes, 0, 1)
	}
}
