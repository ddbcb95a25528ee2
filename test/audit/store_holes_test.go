//go:build clickhouse

package audit

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// TestClickHouseHoles reads the marks of removed nodes, of which the store has lost some.
func TestClickHouseHoles(t *testing.T) {
	const unnamed = -1 // an earlier release names no previous mark
	c := withStore(t, 1, "")
	start := time.Now().UTC().Truncate(time.Hour).AddDate(0, 0, -3)
	hour := func(n int) time.Time { return start.Add(time.Duration(n) * time.Hour) }

	for node, marks := range map[string][]struct{ previous, at int }{
		"whole":    {{0, 0}, {0, 5}, {0, 5}, {0, 6}, {6, 40}},
		"upgraded": {{unnamed, 0}, {unnamed, 12}, {12, 40}},
		"trimmed":  {{11, 12}, {12, 40}},
		"restored": {{0, 0}, {0, 5}, {20, 21}, {21, 30}, {31, 32}, {32, 40}},
	} {
		for _, m := range marks {
			row := fmt.Sprintf(`"id":"%s%d","kind":"exported","node":%[1]q,"born":1,"time":%[3]q`, node, m.at, hour(m.at).Format(time.RFC3339))
			if m.previous != unnamed {
				row += fmt.Sprintf(`,"previous":%d`, hour(m.previous).UnixMilli())
			}
			c.answers("INSERT INTO bulkhead_input VALUES ('{"+row+"}')", "")
		}
	}

	for _, tt := range []struct {
		since, until int
		want         []string
	}{
		{-5, 50, []string{"restored 5-21", "restored 30-32"}},
		{10, 15, []string{"restored 10-15"}},
		{2, 10, []string{"restored 5-10"}},
		{15, 25, []string{"restored 15-21"}},
		{22, 29, nil},
	} {
		var got []string
		_, gaps := c.calls(api.RecordQuery{Since: hour(tt.since), Until: hour(tt.until)})
		for _, g := range gaps {
			if g.Reason == api.GapRestored {
				got = append(got, fmt.Sprint(g.Node, " ", g.Time.Sub(start).Hours(), "-", g.Last.Sub(start).Hours()))
			}
		}
		if !slices.Equal(got, tt.want) {
			status, _ := c.run("status")
			t.Errorf("hours %d to %d: got the holes %q, want %q\n%s", tt.since, tt.until, got, tt.want, status)
		}
	}
}
