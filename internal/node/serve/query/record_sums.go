package query

import (
	"context"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// sumTime is the time after which a sum reads no further page, so that it stays within the deadline between nodes.
const sumTime = time.Second

// storedPerSum is the number of stored rows that are summed for one page.
const storedPerSum = 20_000

// sums answers a query with Sum. The pages of several nodes end at different times, and a sum cannot be cut to fit.
func (q *Service) sums(ctx context.Context, query api.RecordQuery, filter *history.Filter) (own api.Records, err error) {
	node := q.Hub.Scope(ctx).Node
	if !query.Sum || (node == api.AllNodes) != query.Removed || query.Kind != api.RecordCalls || query.Newest {
		return own, api.Errorf(api.BadRequest, "sum: supported only for the calls of one node, or with removed for all nodes, oldest first")
	}
	if !query.Removed {
		own, err = q.records.On(ctx, node, query)
	}
	filter.Limit = storedPerSum
	lost := q.readLost(ctx, filter, node, map[string]time.Time{node: own.Oldest})
	if err != nil && !q.isRemoved(node, lost) {
		return own, err
	}

	out := api.Records{Gaps: q.gapsWith(lost, own.Gaps), Next: lost.Next}
	index := map[api.Flow]int{}
	for _, f := range lost.Calls {
		out.Calls = addToSums(out.Calls, index, f)
	}

	// The stored rows of a node precede its own, which must wait for the last page of those.
	if lost.Next.IsZero() {
		out.Calls, out.Next = append(out.Calls, own.Calls...), own.Next
		if len(lost.Calls) > 0 && !own.Next.IsZero() {
			out.Next = ordered.Later(own.Next, own.Oldest)
		}
	}
	return out, nil
}

// localSums sums consecutive pages of this node's calls.
func (q *Service) localSums(ctx context.Context, query api.RecordQuery) (out api.Records, err error) {
	query.Sum = false
	index := map[api.Flow]int{} // in out.Calls
	for began := time.Now(); ; query.Page = out.Next {
		page, err := q.localRecords(ctx, query)
		if err != nil {
			return out, err
		}
		for _, f := range page.Calls {
			out.Calls = addToSums(out.Calls, index, f)
		}
		out.Gaps, out.Next, out.Oldest = append(out.Gaps, page.Gaps...), page.Next, page.Oldest
		if out.Next.IsZero() || len(out.Calls) >= history.MaxPage || time.Since(began) > sumTime {
			return out, nil
		}
	}
}

func addToSums(sums []api.Flow, index map[api.Flow]int, f api.Flow) []api.Flow {
	key := f
	key.Time, key.Last, key.Count, key.Process, key.Estimated, key.Open = time.Time{}, time.Time{}, 0, nil, false, false
	i, known := index[key]
	if !known {
		index[key] = len(sums)
		return append(sums, f)
	}
	sum := &sums[i]
	sum.Count += f.Count
	sum.Last = ordered.Later(sum.Last, f.Last)
	sum.Estimated, sum.Open = sum.Estimated || f.Estimated, sum.Open || f.Open
	return sums
}
