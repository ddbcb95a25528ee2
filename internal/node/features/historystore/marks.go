package historystore

import (
	"context"
	"fmt"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

const (
	// maxExports limits the histories that overlap one query. Further ones remain gaps.
	maxExports = 100_000
	// markEvery is the longest time between two marks of an exporter, which is that of history.interval.
	markEvery = 30 * time.Minute
)

// Export is the part of one node's history between the first and the last mark that the store has. A hole between
// them is among the gaps of the [Answer].
type Export struct {
	Node        string
	Born        time.Time // see record.Progress
	First, Last time.Time
	Stopped     bool // the daemon ended cleanly at Last
}

// Complete returns the period in which the store has all rows of a kind. A period of protection is written at its end,
// or soon after the full hour.
func (e Export) Complete(kind string) (first, last time.Time) {
	if kind == api.RecordProtection && !e.Stopped {
		return e.First, e.Last.Add(-time.Minute).Truncate(time.Hour)
	}
	return e.First, e.Last
}

// Tail returns the period in which a daemon that did not stop may have recorded rows that the store lacks.
func (e Export) Tail(kind string, interval time.Duration) api.Gap {
	_, complete := e.Complete(kind)
	return api.Gap{Time: ordered.Later(complete, e.First), Last: e.Last.Add(interval), Node: e.Node, Reason: api.GapRemoved}
}

// marksOf returns the conditions for the marks of one node or, if its name is empty, of all.
func marksOf(only string) []string {
	conditions := []string{"kind = 'exported'"}
	if only != "" {
		conditions = append(conditions, "node = "+data(only))
	}
	return conditions
}

// exports summarizes the marks. The first one of a history is at its start, unless the table's retention has removed it.
func (s *Store) exports(ctx context.Context, f *history.Filter, only string) (out []Export, err error) {
	sql := fmt.Sprintf("SELECT hex(node), born, min(lastMilli) AS earliest, max(lastMilli) AS latest, "+
		"max(lastMilli * (status = 'stopped'))%s GROUP BY node, born HAVING latest >= %d AND earliest <= %d LIMIT %d",
		from(marksOf(only), nil), milli(f.Since.Add(-markEvery)), milli(f.Until), maxExports)
	err = s.query(ctx, sql, func(line []byte) error {
		var node string
		var born, first, last, stopped int64
		_, err := fmt.Sscanf(string(line), "%x\t%d\t%d\t%d\t%d", &node, &born, &first, &last, &stopped)
		out = append(out, Export{node, time.UnixMilli(born).UTC(), time.UnixMilli(first).UTC(), time.UnixMilli(last).UTC(), stopped == last})
		return err
	})
	return out, err
}

// holesSQL selects the periods of each history that no mark covers, between the times %[1]d and %[2]d. A mark covers the
// time since the previous one; that of an earlier release names none, and so covers all earlier time.
//
// If the starts and the ends are sorted separately, a hole lies between an end and the next start. It extends to the next
// end, because rows are delivered before their mark. Of the marks after the period, only the existence matters.
const holesSQL = `SELECT hex(node), born, holeFirst, holeLast FROM (
 SELECT node, born,
  arraySort(groupArrayIf(least(toInt64(visitParamExtractUInt(line, 'previous')), lastMilli) AS previous, previous <= %[2]d)) AS starts,
  arraySort(groupArrayIf(lastMilli, previous <= %[2]d)) AS ends
 %[3]s GROUP BY node, born
) ARRAY JOIN
 arrayPushFront(ends, toInt64(%[1]d)) AS holeFirst,
 arrayPushBack(starts, toInt64(%[2]d)) AS nextStart,
 arrayPushBack(ends, toInt64(%[2]d)) AS holeLast
WHERE nextStart > holeFirst`

// holes returns the gaps within some exports. They arise if the store loses rows that it has accepted, as it does when it
// is restored from a backup.
func (s *Store) holes(ctx context.Context, f *history.Filter, nodes Nodes, exports []Export) (out []api.Gap, err error) {
	type historyID struct {
		node string
		born int64
	}
	byID := map[historyID]Export{}
	for _, e := range exports {
		byID[historyID{e.Node, e.Born.UnixMilli()}] = e
	}

	// A row that overlaps the period may have been written after it; see [Export.Complete].
	since, until := f.Since.Add(-markEvery), f.Until.Add(time.Hour+time.Minute)
	conditions := append(marksOf(nodes.Only), fromDay(since), fmt.Sprint("lastMilli >= ", milli(since)))
	err = s.query(ctx, fmt.Sprintf(holesSQL, milli(since), milli(until), from(conditions, nil)), func(line []byte) error {
		var id historyID
		var first, last int64
		if _, err := fmt.Sscanf(string(line), "%x\t%d\t%d\t%d", &id.node, &id.born, &first, &last); err != nil {
			return err
		}
		if g, exists := byID[id].hole(f.Kind, time.UnixMilli(first).UTC(), time.UnixMilli(last).UTC(), nodes); exists {
			out = appendGap(out, f, g)
		}
		return nil
	})
	return out, err
}

// hole returns the gap for a period without marks, unless that is outside the export or its node still has the rows.
func (e Export) hole(kind string, first, last time.Time, nodes Nodes) (g api.Gap, exists bool) {
	if !first.Before(e.Last) || !last.After(e.First) {
		return g, false
	}

	_, complete := Export{Last: first}.Complete(kind)
	g = api.Gap{Time: ordered.Later(complete, e.First), Last: ordered.Earlier(last, e.Last), Node: e.Node, Reason: api.GapRestored}
	if before, isMember := nodes.Before[e.Node]; isMember {
		g.Last = ordered.Earlier(g.Last, before)
	}
	return g, g.Last.After(g.Time)
}
