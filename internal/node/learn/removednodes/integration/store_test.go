package integration

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// standIn answers like a store that has one call on node a, and the history of that node up to a minute. It evaluates no
// SQL; "make clickhouse" tests that with the real server.
type standIn struct {
	mu      sync.Mutex
	until   int
	holes   [][2]int // periods without marks, in minutes
	fail    func(http.ResponseWriter, *http.Request)
	queries []string
}

func (s *standIn) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	body, _ := io.ReadAll(r.Body)
	sql := string(body)
	s.queries = append(s.queries, sql)
	switch {
	case s.fail != nil:
		s.fail(w, r)
	case strings.Contains(sql, fmt.Sprintf("node = unhex('%x')", "b")):
	case strings.Contains(sql, "'previous'"):
		for _, hole := range s.holes {
			fmt.Fprintf(w, "%X\t%d\t%d\t%d\n", "a", minute(-1).UnixMilli(), minute(hole[0]).UnixMilli(), minute(hole[1]).UnixMilli())
		}
	case strings.Contains(sql, "'exported'"):
		born := minute(-1).UnixMilli()
		fmt.Fprintf(w, "%X\t%d\t%d\t%d\t0\n", "a", born, born, minute(s.until).UnixMilli())
	case strings.HasPrefix(sql, "SELECT line") && strings.Contains(sql, fmt.Sprintf("kind = unhex('%x')", api.RecordCalls)):
		fmt.Fprintln(w, `{"id":"1","kind":"calls","time":"2026-01-31T12:02:00Z","last":"2026-01-31T12:03:00Z","node":"a",`+
			`"direction":"ingress","client":"shop/report","server":"shop/db","verdict":"allow","count":7}`)
	}
}

func (s *standIn) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func TestStoreAnswersTheGap(t *testing.T) {
	store := &standIn{until: 7}
	server := httptest.NewServer(store)
	defer server.Close()
	c := newCluster(t, server.URL+"/?password=correcthorse", "a", "b")
	c.run("a", "db", false)
	c.run("b", "db", false)
	c.at(10).reports("b", "shop/db", "0-10 enforced")
	if len(store.queries) > 0 {
		t.Errorf("the nodes have everything, but the store got %q", store.queries)
	}

	c.leave("a")
	c.at(20).reports("b", "shop/db", "0-20 enforced", "2-3 shop/report x7", "7-10 a removed")
	store.set(func() { store.until = 10 })
	c.reports("b", "shop/db", "0-20 enforced", "2-3 shop/report x7")

	// Only the time between two marks is a hole. The protection of its whole hour may have been written in it.
	store.set(func() { store.holes = [][2]int{{-30, -1}, {4, 6}, {10, 80}} })
	c.reports("b", "shop/db", "0-6 unknown", "6-20 enforced", "2-3 shop/report x7", "0-6 a restored")

	// An earlier command line asks the removed node itself.
	on := func(node string, q api.RecordQuery) (api.Records, error) {
		return c.alive["b"].Query.Records(api.WithScope(t.Context(), api.Scope{Node: node, Report: func(api.Coverage) {}}), q)
	}
	for _, sum := range []bool{true, false} {
		if page, err := on("a", api.RecordQuery{Kind: api.RecordCalls, Since: noon, Sum: sum}); err != nil || len(page.Calls) != 1 {
			t.Errorf("the calls of the removed node: %+v, %v", page, err)
		}
	}

	const text = "x'); DROP TABLE bulkhead --"
	_, err := on(api.AllNodes, api.RecordQuery{Kind: api.RecordCalls, Service: text, Namespace: text, Policy: text, Protocol: text})
	c.must(err)
	if all := strings.Join(store.queries, "\n"); strings.Contains(all, "DROP") || !strings.Contains(all, fmt.Sprintf("%x", text)) {
		t.Errorf("the text is not only data:\n%s", all)
	}

	for name, fail := range map[string]func(http.ResponseWriter, *http.Request){
		"an error":     func(w http.ResponseWriter, r *http.Request) { http.Error(w, r.RequestURI, http.StatusForbidden) },
		"a late error": func(w http.ResponseWriter, r *http.Request) { fmt.Fprintln(w, "Code: 241", r.RequestURI) },
		"cut off":      func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Length", "9") },
	} {
		store.set(func() { store.fail = fail })
		c.reports("b", "shop/db", "0-20 enforced", "0-10 a removed")
		warnings, _ := c.alive["b"].Health.Problems()
		if text := fmt.Sprint(warnings); !strings.Contains(text, "history.store") || strings.Contains(text, "correcthorse") {
			t.Errorf("%s: the warnings are %s; want one without the password", name, text)
		}
	}
}

func TestStoreAnswersWhatHasExpired(t *testing.T) {
	store := &standIn{until: 60}
	server := httptest.NewServer(store)
	defer server.Close()
	c := newCluster(t, server.URL, "a")
	c.run("a", "db", false)
	n := c.alive["a"]
	for _, at := range []int{3, 31 * 24 * 60} {
		packet := flow.Record{Time: c.at(at).now, Workload: "db-1", Event: flow.NewConnection, Direction: policy.Ingress, Count: 1,
			Client: netip.MustParseAddr("198.51.100.1"), Server: netip.MustParseAddr("192.0.2.1"), Protocol: identity.TCP, Port: 5432}
		n.Observer.HandleRecord("db-1", packet)
		n.History.Flush(true)
	}

	reads := func(calls, gaps int) {
		t.Helper()
		for _, sum := range []bool{false, true} {
			page, err := n.Query.Records(t.Context(), api.RecordQuery{Kind: api.RecordCalls, Since: noon, Sum: sum})
			if err != nil || len(page.Calls) != calls || len(page.Gaps) != gaps || gaps > 0 && page.Gaps[0].Reason != api.GapExpired {
				t.Errorf("sum %t: %+v, %v; want %d calls and %d gaps", sum, page, err, calls, gaps)
			}
		}
	}
	reads(2, 0)
	store.set(func() { store.until = 2 })
	reads(2, 1)
	server.Close()
	reads(1, 1)
}
