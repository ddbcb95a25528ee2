package historystore

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
)

// windows are the times in which the end of a page is sought before the rest of the period. There are only a few, because
// a rare service fills none of them, and each scans the earlier ones again.
var windows = []time.Duration{12 * time.Hour, 48 * time.Hour}

// findPage extends the conditions of a filter to those of its page, and returns the start of the next page. It first
// searches near the start of the page, so that the cost of a busy service's page does not depend on the length of the period.
func (s *Store) findPage(ctx context.Context, f *history.Filter, limit int, conditions []string) (page []string, next time.Time, err error) {
	order, starts, ends, step := "ASC", ">=", "<=", int64(1)
	start, end := milli(f.Since), milli(f.Until)
	if f.Newest {
		order, starts, ends, step = "DESC", "<=", ">=", -1
		start, end = end, start
	}
	if !f.Page.IsZero() {
		start = milli(f.Page)
		conditions = append(conditions, fmt.Sprintf("firstMilli %s %d", starts, start))
	}

	for i := 0; ; i++ {
		page = slices.Clone(conditions)
		edge, isRest := end, i == len(windows) || windows[i].Milliseconds() >= (end-start)*step
		if !isRest {
			edge = start + step*windows[i].Milliseconds()
			page = append(page, fmt.Sprintf("firstMilli %s %d", ends, edge))
		}
		days, err := s.daysOf(ctx, f.Kind, time.UnixMilli(min(start, edge)), time.UnixMilli(max(start, edge)))
		if err != nil {
			return nil, next, err
		}
		page = append(page, days...)

		sql := fmt.Sprintf("SELECT firstMilli%s ORDER BY firstMilli %s LIMIT %d, 1", from(page, searching(f)), order, limit)
		err = s.query(ctx, sql, func(line []byte) error {
			last, err := strconv.ParseInt(string(line), 10, 64)
			page, next = append(page, fmt.Sprintf("firstMilli %s %d", ends, last)), time.UnixMilli(last+step).UTC()
			return err
		})
		if err != nil || isRest || !next.IsZero() {
			return page, next, err
		}
	}
}

// daysOf returns the conditions by which the server skips the days without rows that overlap a period. The table's key has
// the day on which a row ends. That can be long after its start, so the server is asked for the latest one.
func (s *Store) daysOf(ctx context.Context, kind string, first, last time.Time) ([]string, error) {
	out := []string{fromDay(first), "time <= " + second(last)}
	err := s.query(ctx, "SELECT toUInt32(max(last))"+from(append([]string{"kind = " + data(kind)}, out...), nil), func(line []byte) error {
		latest, err := strconv.ParseInt(string(line), 10, 64)
		out = append(out, "toDate(last) <= toDate("+second(time.Unix(latest, 0))+")")
		return err
	})
	return out, err
}
