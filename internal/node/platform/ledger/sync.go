package ledger

import (
	"context"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/buckets"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
)

const (
	// responseBytes is the size at which a response takes no further bucket.
	responseBytes = 2 << 20
	// maxCatchUps limits the copies that one query waits for.
	maxCatchUps = 4
)

// pullRequest asks for the records of the buckets that differ, beginning with one of them.
type pullRequest struct {
	Sums buckets.Sums
	From uint
}

type pullResponse struct {
	Entries []entry
	Next    uint // the first bucket that the response does not cover
}

// Pull merges the copy of another node. Each request has a deadline, because a member drops its responses to a node that it
// has not admitted yet.
func (l *Ledger) Pull(ctx context.Context, node string) error {
	for next := uint(0); next < buckets.Count; {
		l.mu.Lock()
		l.expireLocked()
		q := pullRequest{Sums: l.sums, From: next}
		l.mu.Unlock()

		askCtx, cancel := context.WithTimeout(ctx, fanout.Deadline)
		r, err := l.pull.Ask(askCtx, node, q)
		cancel()
		if err != nil {
			return err
		}
		for _, e := range r.Entries {
			l.merge(e)
		}
		next = max(r.Next, next+1)
	}
	return nil
}

func (l *Ledger) onPull(_ context.Context, _ string, q pullRequest) (pullResponse, error) {
	var differing [buckets.Count]map[entryID]*record
	l.mu.Lock()
	l.expireLocked()
	for kind, t := range l.tables {
		for key, r := range t.records {
			if l.sums[r.bucket] == q.Sums[r.bucket] {
				continue
			}
			if differing[r.bucket] == nil {
				differing[r.bucket] = map[entryID]*record{}
			}
			differing[r.bucket][entryID{kind, key}] = r
		}
	}
	own := l.sums
	l.mu.Unlock()

	var out pullResponse
	next := buckets.Page(own, q.Sums, int(min(q.From, buckets.Count)), responseBytes, func(bucket int) (size int) {
		for id, r := range differing[bucket] {
			out.Entries = append(out.Entries, entry{id.kind, id.key, r.encode()})
			size += r.size
		}
		return size
	})
	out.Next = uint(next)
	return out, nil
}

// Sum is equal for equal copies, and 0 for an empty one.
func (l *Ledger) Sum() (sum uint64) {
	if l == nil {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.sums {
		sum ^= s
	}
	return sum
}

// maxPulled limits the copies that CatchUp remembers.
const maxPulled = 4096

// CatchUp pulls the copies that differ from this one, so that a node that has just joined answers like the others.
// nodes has a node for each [Ledger.Sum] that the responses to a query have reported. Responses are reused, so it pulls
// each copy only once.
func (l *Ledger) CatchUp(ctx context.Context, nodes map[uint64]string) {
	if l == nil {
		return
	}
	own := l.Sum()
	l.mu.Lock()
	maps.DeleteFunc(nodes, func(sum uint64, node string) bool {
		return sum == 0 || sum == own || l.pulled[sum] || !fanout.Asks(ctx, node)
	})
	l.mu.Unlock()

	sums := slices.Collect(maps.Keys(nodes))
	fanout.Each(ctx, sums[:min(len(sums), maxCatchUps)], func(ctx context.Context, sum uint64) {
		if err := l.Pull(ctx, nodes[sum]); err != nil {
			l.log.Warn("records of removed nodes may be incomplete", "node", nodes[sum], "err", err)
			return
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.pulled == nil || len(l.pulled) >= maxPulled {
			l.pulled = map[uint64]bool{}
		}
		l.pulled[sum] = true
	})
}
