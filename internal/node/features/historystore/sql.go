package historystore

import (
	"crypto/md5"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
)

// Nodes selects the rows that no node of the cluster contributes itself.
type Nodes struct {
	Only   string               // a name; empty for all
	Before map[string]time.Time // for these names, only the rows that begin earlier
}

// data returns an expression for a text. No text enters a query in any other way, so none can become SQL. Parameters of
// queries would do the same, but Debian's server has none.
func data[T string | []byte](text T) string { return fmt.Sprintf("unhex('%x')", text) }

func joined[T any](list []T, separator string, format func(T) string) string {
	texts := make([]string, len(list))
	for i, item := range list {
		texts[i] = format(item)
	}
	return strings.Join(texts, separator)
}

func milli(t time.Time) int64 { return max(t.UnixMilli(), 0) }

// second returns a DateTime. It is not on the first day of the epoch, which has no date in western time zones.
func second(t time.Time) string {
	return fmt.Sprintf("toDateTime(%d)", min(max(t.Unix(), 24*60*60), math.MaxInt32))
}

// fromDay returns the condition by which the server skips earlier days. It must repeat the expression of the table's key.
func fromDay(t time.Time) string { return "toDate(last) >= toDate(" + second(t) + ")" }

// during returns the conditions for the rows of a kind that overlap a period, on some nodes.
func during(kind string, since, until time.Time, nodes Nodes) []string {
	out := []string{
		"kind = " + data(kind),
		fmt.Sprintf("%s AND lastMilli >= %d", fromDay(since), milli(since)),
		fmt.Sprintf("time <= %s AND firstMilli <= %d", second(until), milli(until)),
	}
	if nodes.Only != "" {
		out = append(out, "node = "+data(nodes.Only))
	}
	if names := slices.Sorted(maps.Keys(nodes.Before)); len(names) > 0 {
		limit := func(node string) string { return fmt.Sprint(milli(nodes.Before[node])) }
		out = append(out, fmt.Sprintf("firstMilli < transform(halfMD5(node), [%s], [%s], %d)",
			joined(names, ",", halfMD5), joined(names, ",", limit), int64(math.MaxInt64)))
	}
	return out
}

// halfMD5 computes the server's function of that name. The server looks such a hash up in constant time, and those of 7,000
// members fit into its default max_query_size, however long their names are.
func halfMD5(node string) string {
	sum := md5.Sum([]byte(node))
	return fmt.Sprint(binary.BigEndian.Uint64(sum[:]))
}

// narrowing returns conditions on small columns that every row of a filter meets.
func narrowing(f *history.Filter) (out []string) {
	ends := map[string][]string{api.RecordCalls: {"server", "client", "backend"}, api.RecordProtection: {"service"}}[f.Kind]
	anyEnd := func(condition func(column string) string) {
		if len(ends) > 0 {
			out = append(out, "("+joined(ends, " OR ", condition)+")")
		}
	}
	if services := f.Services(); len(services) > 0 {
		anyEnd(func(column string) string { return column + " IN (" + joined(services, ", ", data[string]) + ")" })
	}
	if f.Namespace != "" {
		anyEnd(func(column string) string { return fmt.Sprintf("position(%s, %s) = 1", column, data(f.Namespace+"/")) })
	}
	if f.Kind == api.RecordCalls && f.Direction != "" {
		out = append(out, "direction = "+data(f.Direction))
	}
	if f.Kind == api.RecordCalls && f.Verdict != "" {
		out = append(out, "verdict = "+data(f.Verdict))
	}
	return out
}

// searching returns conditions on the whole line, if the filter has a part that narrowing omits.
func searching(f *history.Filter) (out []string) {
	if f.Address == "" && f.Policy == "" && f.Port == 0 {
		return nil
	}
	for _, list := range f.Needles() {
		out = append(out, "("+joined(list, " OR ", func(text []byte) string { return "position(line, " + data(text) + ") > 0" })+")")
	}
	return out
}

// from returns the clauses that select rows. The server reads the other columns only where those of first match.
func from(first, then []string) string {
	sql := " FROM bulkhead PREWHERE " + strings.Join(first, " AND ")
	if len(then) > 0 {
		sql += " WHERE " + strings.Join(then, " AND ")
	}
	return sql
}
