//go:build clickhouse

package audit

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/node/features/historystore"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env/envtest"
)

// largeStore has the rows of 1,000 members and of 100 removed nodes. Each has exported one row of each kind on four days.
type largeStore struct {
	*historystore.Store
	start time.Time
	nodes historystore.Nodes
	rows  []storedRow
}

// storedRow describes the rows of all kinds that a node has exported for a day.
type storedRow struct {
	node, service string
	at            time.Time
}

func newLargeStore(t *testing.T) *largeStore {
	c := &clickHouse{nodes: newNodes(t, 1, map[string]any{}), dir: t.TempDir()}
	c.start()
	t.Cleanup(c.kill)
	c.createTables()
	s := &largeStore{Store: c.reader(), start: time.Now().UTC().Truncate(time.Hour).AddDate(0, 0, -10)}
	s.nodes.Before = map[string]time.Time{}

	var values []string
	insert := func(kind string, row any) {
		line, err := json.Marshal(row)
		must(t, err)
		values = append(values, fmt.Sprintf(`('{"id":"%d","kind":%q,%s')`, len(values), kind, line[1:]))
	}
	for i := range 1100 {
		node, service := largeStoreNode(i), fmt.Sprintf("team%d/s%d", i%2, i%10)
		first := s.start.Add(time.Duration(i) * 1001 * time.Millisecond)
		if i < 1000 { // a member still has its rows from exactly this time
			s.nodes.Before[node] = first.AddDate(0, 0, i%5)
		}
		for day := range 4 {
			at := first.AddDate(0, 0, day)
			s.rows = append(s.rows, storedRow{node, service, at})
			insert(api.RecordCalls, api.Flow{Time: at, Last: at, Node: node, Direction: "ingress", Client: "web/front", ClientIP: "192.0.2.1",
				Server: service, Protocol: "TCP", Port: 5432, Verdict: "allow", Count: 1, Policies: "shop/all", ChangedAt: at})
			insert(api.RecordChanges, api.RecordedChange{Time: at, Node: node})
			insert(api.RecordProtection, api.ProtectionPeriod{Time: at, Last: at, Node: node, Service: service})
			insert(api.RecordGaps, api.Gap{Time: at, Last: at, Node: node, Reason: api.GapDown, Service: service})
			insert("exported", map[string]any{"time": at, "node": node, "born": 1, "previous": at.AddDate(0, 0, -1).UnixMilli()})
		}
	}
	for range 2 { // every row arrives twice
		c.answers("INSERT INTO bulkhead_input VALUES "+strings.Join(values, ","), "")
	}
	return s
}

func largeStoreNode(i int) string {
	return fmt.Sprintf("ip-10-0-%d-%d.eu-central-1.compute.internal", i/256, i%256)
}

// reader returns a store outside the network namespace of the server.
func (c *clickHouse) reader() *historystore.Store {
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sql, _ := io.ReadAll(r.Body) // the server refuses a part of a query
		text, err := c.query(string(sql))
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
		}
		fmt.Fprint(w, text)
	}))
	c.t.Cleanup(front.Close)
	return historystore.New(envtest.New(c.t, time.Now, func(c *config.Config) { c.History.Store = front.URL }))
}

// expected returns the rows that a query selects and no member has.
func (s *largeStore) expected(f *history.Filter, nodes historystore.Nodes) (out []string) {
	for _, r := range s.rows {
		before, isMember := nodes.Before[r.node]
		onNode := (nodes.Only == "" || nodes.Only == r.node) && (!isMember || r.at.Before(before))
		ofService := (f.Service == "" || f.Service == r.service) && strings.HasPrefix(r.service, f.Namespace)
		if onNode && ofService && f.Overlaps(r.at, r.at) {
			out = append(out, fmt.Sprint(r.node, r.at))
		}
	}
	return slices.Sorted(slices.Values(out))
}

// read returns the rows of all pages, and the first page.
func (s *largeStore) read(t *testing.T, q api.RecordQuery, nodes historystore.Nodes) (rows []string, first historystore.Answer) {
	for more := true; more; more = !q.Page.IsZero() {
		f, err := history.NewFilter(q, nil)
		must(t, err)
		page, err := s.Read(t.Context(), f, nodes)
		must(t, err)
		for _, r := range page.Calls {
			rows = append(rows, fmt.Sprint(r.Node, r.Time))
		}
		for _, r := range page.Protection {
			rows = append(rows, fmt.Sprint(r.Node, r.Time))
		}
		if q.Kind == api.RecordChanges {
			for _, r := range page.Changes {
				rows = append(rows, fmt.Sprint(r.Node, r.Time))
			}
		} else if len(page.Changes) != len(page.Calls) {
			t.Errorf("%d changes for %d calls, of which each names another", len(page.Changes), len(page.Calls))
		}
		if q.Page.IsZero() {
			first = page
		}
		q.Page = page.Next
	}
	return slices.Sorted(slices.Values(rows)), first
}

// TestClickHouseManyMembers sends every kind of query for a large cluster, and compares the results with the inserted rows.
func TestClickHouseManyMembers(t *testing.T) {
	s := newLargeStore(t)
	member := largeStoreNode(2)
	only := historystore.Nodes{Only: member, Before: map[string]time.Time{member: s.nodes.Before[member]}}
	unrecorded := historystore.Nodes{Before: map[string]time.Time{member: {}}}

	for name, tt := range map[string]struct {
		query api.RecordQuery
		nodes historystore.Nodes
	}{
		"calls":        {api.RecordQuery{Kind: api.RecordCalls}, s.nodes},
		"pages":        {api.RecordQuery{Kind: api.RecordCalls, Since: s.start, Limit: 700}, s.nodes},
		"newest first": {api.RecordQuery{Kind: api.RecordCalls, Until: s.start.AddDate(0, 0, 3), Limit: 700, Newest: true}, s.nodes},
		"all filters": {api.RecordQuery{Kind: api.RecordCalls, Service: "team1/s3", Namespace: "team1", Direction: "ingress",
			Verdict: "allow", Address: "192.0.2.1", Port: 5432, Policy: "all"}, s.nodes},
		"changes":        {api.RecordQuery{Kind: api.RecordChanges, Since: s.start.AddDate(0, 0, 3)}, s.nodes},
		"protection":     {api.RecordQuery{Kind: api.RecordProtection, Namespace: "team0"}, s.nodes},
		"one node":       {api.RecordQuery{Kind: api.RecordCalls}, only},
		"no members":     {api.RecordQuery{Kind: api.RecordCalls}, historystore.Nodes{}},
		"a limit of 0":   {api.RecordQuery{Kind: api.RecordCalls}, unrecorded},
		"before any row": {api.RecordQuery{Kind: api.RecordCalls, Until: s.start.Add(-time.Second)}, s.nodes},
	} {
		t.Run(name, func(t *testing.T) {
			f, err := history.NewFilter(tt.query, nil)
			must(t, err)
			want := s.expected(f, tt.nodes)
			got, first := s.read(t, tt.query, tt.nodes)
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("-want +got:\n%.2000s", diff)
			}
			if slices.ContainsFunc(first.Gaps, func(g api.Gap) bool { return g.Reason != api.GapDown }) {
				t.Error("the store has no hole, but reports one")
			}
			if len(first.Gaps) != len(want) {
				t.Errorf("%d gaps, want %d", len(first.Gaps), len(want))
			}
		})
	}

	_, first := s.read(t, api.RecordQuery{Kind: api.RecordProtection}, s.nodes)
	wrongSpan := func(e historystore.Export) bool { return !e.Last.Equal(e.First.AddDate(0, 0, 3)) }
	if len(first.Exports) != 1100 || slices.ContainsFunc(first.Exports, wrongSpan) {
		t.Errorf("got %d exports, want 1100 that last three days each", len(first.Exports))
	}
}
