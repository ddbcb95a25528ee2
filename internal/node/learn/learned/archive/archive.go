// Package archive keeps the learned edges that no running node publishes: those of nodes that have left, and
// those beyond a node's gossip quota. Every node has a copy. Copies merge idempotently in any order, so nodes
// synchronize by comparing a [Summary] and fetching the buckets that differ.
//
// The package also decides how long edges are kept anywhere; see [Archive.Obsolete] and [OneOffs].
package archive

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/buckets"
)

const (
	// maxEdges limits the archive. The least recently used edges are dropped first.
	maxEdges = 65_536
	// maxRecord limits one encoded record, in bytes, so that a bucket fits into a message.
	maxRecord = 12 << 10
	// metaKey is the stored entry that is not a record. No edge ID begins with "@".
	metaKey = "@meta"
)

// Archive is safe for concurrent use.
type Archive struct {
	index *identity.Index
	now   func() time.Time

	pulling sync.Mutex // serializes Pull; taken before mu

	mu      sync.Mutex
	records [buckets.Count]map[string]*record // by edge ID
	sums    buckets.Sums                      // XOR of the records' sums
	size    int
	meta    meta
	fetched map[uint64]bool // sums of other nodes' buckets that were merged already
	dirty   map[string]bool
	version uint64
}

// New returns an empty archive. index supplies the labels of archived services, and receives those of services
// that this node never saw.
func New(index *identity.Index, now func() time.Time) *Archive {
	a := &Archive{index: index, now: now, fetched: map[uint64]bool{}, dirty: map[string]bool{}}
	for i := range a.records {
		a.records[i] = map[string]*record{}
	}
	a.meta.Clock = now()
	a.meta.Forgotten = map[string]tombstone{}
	return a
}

// Add merges edges into the archive.
func (a *Archive) Add(edges []flow.Edge) {
	for _, e := range edges {
		a.merge(&record{edge: e, labels: [2]identity.Labels{a.labelsOf(e.Client), a.labelsOf(e.Server)}})
	}
}

func (a *Archive) labelsOf(end flow.End) identity.Labels {
	if r := a.index.Remembered(end.Service); r != nil {
		return r.Labels
	}
	return nil
}

func (a *Archive) merge(r *record) {
	if a.Obsolete(&r.edge) {
		return
	}
	for i, end := range []flow.End{r.edge.Client, r.edge.Server} {
		if end.Kind == identity.Pod && len(r.labels[i]) > 0 {
			a.index.Hear(identity.Remembered{
				Namespace: end.Service.Namespace,
				Name:      end.Service.Name,
				Labels:    r.labels[i],
				Last:      r.edge.Last,
			})
		}
	}
	id := r.edge.ID()
	a.mu.Lock()
	defer a.mu.Unlock()
	old := a.records[bucketOf(id)][id]
	if next := mergeRecords(id, old, r); old == nil || next.sum != old.sum || next.details() > old.details() {
		a.putLocked(id, next)
	}
	if a.size > maxEdges {
		a.evictLocked()
	}
}

// putLocked replaces a record; nil deletes it.
func (a *Archive) putLocked(id string, r *record) {
	b := bucketOf(id)
	if old := a.records[b][id]; old != nil {
		delete(a.records[b], id)
		a.sums[b] ^= old.sum
		a.size--
	}
	if r != nil {
		a.records[b][id] = r
		a.sums[b] ^= r.sum
		a.size++
	}
	a.dirty[id] = true
	a.version++
}

// evictLocked removes a batch of the least recently used edges. Edges with a review decision are removed last.
func (a *Archive) evictLocked() {
	lastUse := func(r *record) int64 {
		if !r.edge.Decision.At.IsZero() {
			return math.MaxInt64
		}
		return r.edge.Last.Unix()
	}
	all := a.allLocked()
	slices.SortFunc(all, func(x, y *record) int { return cmp.Or(cmp.Compare(lastUse(x), lastUse(y)), cmp.Compare(x.sum, y.sum)) })
	for _, r := range all[:maxEdges/buckets.Count] {
		a.putLocked(r.edge.ID(), nil)
	}
}

func (a *Archive) allLocked() []*record {
	out := make([]*record, 0, a.size)
	for _, b := range a.records {
		out = slices.AppendSeq(out, maps.Values(b))
	}
	return out
}

// Edges returns all edges in no order. Their lists must not be modified.
func (a *Archive) Edges() []flow.Edge {
	a.mu.Lock()
	defer a.mu.Unlock()
	out := make([]flow.Edge, 0, a.size)
	for _, r := range a.allLocked() {
		out = append(out, r.edge)
	}
	return out
}

// Remove deletes the edges that match from this node's copy.
func (a *Archive) Remove(match func(*flow.Edge) bool) {
	for _, e := range a.Edges() {
		if match(&e) {
			a.mu.Lock()
			a.putLocked(e.ID(), nil)
			a.mu.Unlock()
		}
	}
}

// Version changes whenever the result of Edges or Obsolete may have changed.
func (a *Archive) Version() uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.version
}

// Len returns the number of edges.
func (a *Archive) Len() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.size
}

// Fullness returns the used share of the limit.
func (a *Archive) Fullness() float64 { return float64(a.Len()) / maxEdges }

// Saturated reports whether edges may have been dropped for lack of space.
func (a *Archive) Saturated() bool { return a.Len() > maxEdges-maxEdges/buckets.Count }

// Save passes the entries that changed to write; a nil value is a deletion. After an error they are passed again
// by the next call. Calls must not overlap.
func (a *Archive) Save(write func(map[string][]byte) error) (err error) {
	a.mu.Lock()
	dirty := a.dirty
	entries := map[string][]byte{}
	a.dirty = map[string]bool{}
	for id := range dirty {
		if id == metaKey {
			entries[id], err = json.Marshal(a.meta)
		} else {
			entries[id] = a.records[bucketOf(id)][id].encode()
		}
	}
	a.mu.Unlock()
	if err == nil && len(entries) > 0 {
		err = write(entries)
	}
	if err != nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		maps.Copy(a.dirty, dirty)
	}
	return err
}

// Restore loads saved entries into a new archive. Entries that cannot be decoded are skipped and reported.
func (a *Archive) Restore(entries map[string][]byte) error {
	var errs []error
	if raw, found := entries[metaKey]; found {
		var m meta
		errs = append(errs, json.Unmarshal(raw, &m))
		a.mu.Lock()
		a.meta.Clock = cmp.Or(m.Clock, a.meta.Clock)
		a.meta.Hours = m.Hours
		maps.Copy(a.meta.Forgotten, m.Forgotten)
		a.mu.Unlock()
	}
	for id, raw := range entries {
		if id != metaKey {
			errs = append(errs, a.mergeEncoded(raw))
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	// The store has the restored records already. Only the entries that were skipped must be deleted from it.
	clear(a.dirty)
	for id := range entries {
		if id != metaKey && a.records[bucketOf(id)][id] == nil {
			a.dirty[id] = true
		}
	}
	return errors.Join(errs...)
}
