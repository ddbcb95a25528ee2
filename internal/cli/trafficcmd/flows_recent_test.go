package trafficcmd

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestSeparate(t *testing.T) {
	noon := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	second := func(n int) time.Time { return noon.Add(time.Duration(n) * time.Second) }
	flow := func(at int, port uint16, count uint64) api.Flow {
		return api.Flow{Time: second(at).Add(time.Microsecond), Verdict: "deny", Port: port, Count: count}
	}
	row := func(first, last int, port uint16, count, change uint64) api.Flow {
		return api.Flow{Time: second(first), Last: second(last), Verdict: "deny", Port: port, Count: count, Change: change}
	}
	folded, open := row(1, 9, 0, 10, 0), row(1, 50, 80, 1, 7)
	folded.Folded, open.Open = true, true

	type list = []api.Flow
	for name, tt := range map[string]struct {
		rows, recent list
		want         []string
	}{
		"a repeated denial": {list{row(1, 20, 80, 2, 7), row(5, 5, 81, 1, 7)}, list{flow(1, 80, 1), flow(5, 81, 1), flow(20, 80, 1)},
			[]string{"1-1 :80 x1 #7", "5-5 :81 x1 #7", "20-20 :80 x1 #7"}},
		"the first is no longer in memory": {list{row(1, 20, 80, 5, 7)}, list{flow(20, 80, 2)}, []string{"1-20 :80 x3 #7", "20-20 :80 x2 #7"}},
		"only counted after the first":     {list{row(1, 40, 80, 30, 7)}, list{flow(1, 80, 1)}, []string{"1-40 :80 x30 #7"}},
		"an open connection":               {list{open}, list{flow(1, 80, 1)}, []string{"1-50 :80 x1 #7"}},
		"after a restart":                  {list{row(1, 20, 80, 2, 7)}, nil, []string{"1-20 :80 x2 #7"}},
		"counted after a change":           {list{row(1, 5, 80, 9, 7)}, list{flow(10, 80, 9)}, []string{"10-10 :80 x9 #7"}},
		"adjacent batches": {list{row(1, 10, 80, 2, 7), row(10, 20, 80, 2, 8)}, list{flow(10, 80, 2), flow(20, 80, 2)},
			[]string{"10-10 :80 x2 #7", "20-20 :80 x2 #8"}},
		"not in the history yet": {list{row(1, 2, 80, 2, 7)}, list{flow(600, 80, 1)}, []string{"1-2 :80 x2 #7", "600-600 :80 x1 #0"}},
		"a scan":                 {list{folded}, list{flow(9, 80, 1)}, []string{"1-9 :0 x9 #0", "9-9 :80 x1 #0"}},
	} {
		var got []string
		for _, f := range separate(tt.rows, tt.recent) {
			got = append(got, fmt.Sprintf("%d-%d :%d x%d #%d", f.Time.Unix()-noon.Unix(), f.Last.Unix()-noon.Unix(), f.Port, f.Count, f.Change))
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
