package policycmd

import (
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/past"
)

func at(minute, second int) time.Time { return time.Date(2027, 1, 2, 0, minute, second, 0, time.Local) }

func period(from, to time.Time, status, reason string) past.Period {
	return past.Period{From: from, To: to, State: past.State{Status: status, Reason: reason}}
}

func openingsText(s *past.Service, gaps ...api.Gap) string {
	x := past.Exposure{Since: s.Periods[0].From, Until: s.Periods[len(s.Periods)-1].To, Services: []*past.Service{s}, Gaps: gaps}
	var out strings.Builder
	r := pastResultOf(x)
	r.Node = "n1"
	PrintPastExposure(cli.NewView(&out, cli.Platform{}, false), r)
	return strings.Replace(out.String(), x.Until.Format(" MST,"), " UTC,", 1)
}

func TestTranscriptOfAnIncident(t *testing.T) {
	mode, rule := at(18, 39), at(19, 23)
	got := openingsText(&past.Service{
		Service: "tickets/ledger",
		Periods: []past.Period{
			period(at(10, 0), at(10, 39), past.Open, "mode alert blocks nothing"),
			period(at(10, 39), mode, past.Enforced, ""),
			period(mode, at(19, 16), past.Open, "mode alert blocks nothing"),
			period(at(19, 16), rule, past.Enforced, ""),
			period(rule, at(19, 56), past.Open, "a rule admits any client"),
			period(at(19, 56), at(20, 2), past.Enforced, ""),
			period(at(20, 2), at(20, 35), past.Unknown, "a gap in the record of n2: down"),
		},
		Changes: []past.Change{
			{Time: mode, Node: "n1", Number: 7, Who: "admin", Widened: []api.Widening{{}},
				Edits: []api.RecordedEdit{{Kind: api.EditMode, Namespace: "tickets", Name: "ledger", After: "alert"}}},
			{Time: rule, Node: "n1", Number: 9, Who: "admin", Widened: []api.Widening{{Direction: "ingress", Peer: "every pod", Ports: "everything"}},
				Edits: []api.RecordedEdit{{Kind: "NetworkPolicy", Namespace: "tickets", Name: "temp-allow-all", What: "created"}}},
		},
		Callers: []*past.Caller{
			{Client: "tickets/worker", Verdict: "allow", Mode: "alert", Rule: "ledger", First: at(10, 0), Last: at(19, 10), Count: 80, Exposed: true},
			{Client: "tickets/worker", Verdict: "allow", Mode: "enforce", Rule: "ledger", First: at(11, 0), Last: at(19, 50), Count: 900, Exposed: true},
			{Client: "tickets/debug", Protocol: "TCP", Port: 2379, Verdict: "alert", Mode: "alert", Change: mode, Count: 29, Estimated: true, Exposed: true},
			{Client: "tickets/debug", Protocol: "TCP", Port: 2379, Verdict: "allow", Mode: "enforce", Rule: "temp-allow-all", Change: rule, Count: 21, Exposed: true},
		},
	}, api.Gap{Node: "n2", Reason: api.GapDown})

	const want = `From 00:10:00 to 00:20:35 UTC, tickets/ledger was open 3 times, for 1m49s in all.
1 client got in only because of that: tickets/debug on TCP/2379.

00:10:00 to 00:10:39  It was open: mode alert blocks nothing.
00:18:39 to 00:19:16  admin set mode alert (change 7).
                      tickets/debug connected about 29 times.
00:19:23 to 00:19:56  admin created NetworkPolicy tickets/temp-allow-all (change 9).
                      tickets/debug connected 21 times.

Another 33s are unknown.
The history of n2 has gaps: the daemon was down.
To list every call, add --details.
`
	if got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestOpeningsHideNoClient(t *testing.T) {
	allowed := at(5, 0)
	for name, c := range map[string]struct {
		service past.Service
		want    []string
	}{
		"a change that opens nothing else": {past.Service{
			Periods: []past.Period{period(at(0, 0), at(10, 0), past.Enforced, "")},
			Changes: []past.Change{{Time: allowed, Node: "n2", Number: 3, Cause: "apply", Widened: []api.Widening{{Direction: "ingress", Peer: "shop/web", Ports: "TCP/80"}}}},
			Callers: []*past.Caller{{Client: "shop/web", Mode: "enforce", Rule: "web", Change: allowed, Count: 2, Exposed: true}},
		}, []string{"but 1 change allowed more", "(change 3 on n2), which allowed calls from shop/web on TCP/80", "shop/web connected 2 times"}},
		"a wide rule from before the period": {past.Service{
			Periods: []past.Period{period(at(0, 0), at(10, 0), past.Open, "a rule admits any client")},
			Callers: []*past.Caller{{Client: "shop/web", Mode: "enforce", Rule: "all", First: allowed, Last: allowed, Exposed: true}},
		}, []string{"1 client got in meanwhile: shop/web", "shop/web kept a connection open"}},
		"a client that has a rule once there is a policy": {past.Service{
			Periods: []past.Period{period(at(0, 0), allowed, past.Open, "no policy selects it"), period(allowed, at(10, 0), past.Enforced, "")},
			Callers: []*past.Caller{
				{Client: "shop/web", Verdict: "allow", Mode: "learn", First: at(1, 0), Last: at(2, 0), Count: 2, Exposed: true},
				{Client: "shop/web", Verdict: "allow", Mode: "enforce", Rule: "web", First: at(6, 0), Last: at(7, 0), Count: 2},
			},
		}, []string{"1 client got in meanwhile: shop/web"}},
		"a client whose rule was removed": {past.Service{
			Periods: []past.Period{period(at(0, 0), allowed, past.Enforced, ""), period(allowed, at(10, 0), past.Open, "mode alert blocks nothing")},
			Callers: []*past.Caller{
				{Client: "shop/web", Verdict: "allow", Mode: "enforce", Rule: "web", First: at(1, 0), Last: at(2, 0), Count: 2},
				{Client: "shop/web", Verdict: "alert", Mode: "alert", First: at(6, 0), Last: at(7, 0), Count: 2, Exposed: true},
			},
		}, []string{"1 client got in only because of that: shop/web"}},
		"an open period and a later change": {past.Service{
			Periods: []past.Period{period(at(0, 0), at(1, 0), past.Open, "no policy selects it"), period(at(1, 0), at(10, 0), past.Enforced, "")},
			Changes: []past.Change{{Time: allowed, Number: 3, Cause: "apply", Widened: []api.Widening{{Direction: "ingress", Peer: "shop/web", Ports: "TCP/80"}}}},
			Callers: []*past.Caller{{Client: "shop/web", Mode: "enforce", Rule: "web", Change: allowed, Count: 2, Exposed: true}},
		}, []string{"was open for 1m0s, and its policies were changed to allow more"}},
	} {
		got := openingsText(&c.service)
		for _, want := range c.want {
			if !strings.Contains(got, want) {
				t.Errorf("%s: got\n%s\nwant %q", name, got, want)
			}
		}
	}
}

func TestNamedServiceListsEveryClient(t *testing.T) {
	s := &past.Service{Service: "shop/db", Periods: []past.Period{period(at(10, 0), at(20, 0), past.Enforced, "")}}
	for _, name := range strings.Fields("a b c d e f g a") {
		s.Callers = append(s.Callers, &past.Caller{Client: "shop/" + name, Verdict: "allow", Mode: "enforce", Rule: "db"})
	}
	r := pastResultOf(past.Exposure{Since: at(10, 0), Until: at(20, 0), Services: []*past.Service{s}})
	r.addClients()

	var out strings.Builder
	PrintPastExposure(cli.NewView(&out, cli.Platform{}, false), r)
	if want := "All clients that got in: shop/a, shop/b, shop/c, shop/d, shop/e, shop/f, shop/g."; !strings.Contains(out.String(), want) {
		t.Errorf("got\n%s\nwant %q", &out, want)
	}
}
