package alertcmd

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestTitle(t *testing.T) {
	call := func(server string, port uint16) alert.Edge {
		return alert.Edge{Server: server, Protocol: identity.TCP, Port: port}
	}
	db, fixed, visit := call("shop/db", 5432), call("shop/cache", 6379), call("shop/db", 22)
	fixed.Passed = time.Now()
	if err := json.Unmarshal([]byte(`["198.51.100.7"]`), &visit.Clients); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		kind    alert.Kind
		verdict policy.Verdict
		calls   []alert.Edge
		want    string
	}{
		{alert.DeniedBy, policy.Deny, []alert.Edge{fixed, db}, "shop/web was blocked from calling shop/db on TCP/5432"},
		{alert.DeniedBy, policy.Deny, []alert.Edge{fixed}, "shop/web was blocked from calling shop/cache on TCP/6379; that passes now"},
		{alert.DeniedBy, policy.Deny, []alert.Edge{visit}, "198.51.100.7 was blocked from calling shop/db on TCP/22"},
		{alert.DeniedBy, policy.Alert, []alert.Edge{db, call("shop/db", 22)}, "shop/web called shop/db on 2 ports, which policy denies"},
		{alert.NewEdge, policy.Allow, []alert.Edge{db, call("node", 22)}, "shop/web called shop/db and the node, which is new"},
	} {
		al := alert.Alert{Kind: c.kind, Verdict: c.verdict, Protocol: identity.TCP, Client: alert.Party{Service: "shop/web"}, Details: &alert.Details{Edges: c.calls}}
		if got := title(cli.Platform{}, &al); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

// TestAlertsOfOneClient: what a client did last is not hidden behind something worse of another kind, nor is that told
// as if it had just happened.
func TestAlertsOfOneClient(t *testing.T) {
	at := time.Date(2026, 12, 1, 3, 0, 0, 0, time.Local)
	one := func(kind alert.Kind, severity alert.Severity, what string, minutes int) alert.Alert {
		return alert.Alert{ID: "abc", Kind: kind, Severity: severity, Reason: what, Last: at.Add(time.Duration(minutes) * time.Minute)}
	}
	tamper, route := one(alert.Tamper, alert.High, "an interface was added", 0), one(alert.Tamper, alert.High, "a route was added", 1)
	db, cache := one(alert.Volume, alert.Medium, "much is sent to db", 30), one(alert.Volume, alert.Medium, "much is sent to cache", 40)
	blocked, again, passed := one(alert.Spoof, alert.High, "blocked", 0), one(alert.Spoof, alert.Low, "blocked again", 5), one(alert.Spoof, alert.Low, "passed", 9)
	passed.Verdict = policy.Alert
	for _, c := range []struct {
		all  []alert.Alert
		want string
	}{
		{[]alert.Alert{tamper, route}, "Dec  1 03:01  high      a route was added (+1 alert)"},
		{[]alert.Alert{tamper, route, db}, "Dec  1 03:01  high      a route was added (+1 alert)\nabc  Dec  1 03:30  medium    much is sent to db"},
		{[]alert.Alert{blocked, again}, "Dec  1 03:00  high      blocked (+1 alert)"},
		{[]alert.Alert{blocked, passed}, "Dec  1 03:00  high      blocked\nabc  Dec  1 03:09  low       passed"},
		{[]alert.Alert{db, cache}, "Dec  1 03:40  medium    much is sent to cache (+1 alert)"},
	} {
		var out strings.Builder
		PrintAlerts(cli.NewView(&out, cli.Platform{}, false), listOf(cli.Platform{}, c.all))
		if !strings.HasSuffix(strings.TrimSpace(out.String()), "abc  "+c.want) {
			t.Errorf("%s\nwant\n%s", out.String(), c.want)
		}
	}
}

func TestClientThatAlsoGotInIsPartlyBlocked(t *testing.T) {
	call := func(severity alert.Severity, verdict policy.Verdict) alert.Alert {
		return alert.Alert{ID: "abc", Kind: alert.DeniedBy, Severity: severity, Verdict: verdict, Protocol: identity.TCP, Last: time.Now(),
			Details: &alert.Details{Edges: []alert.Edge{{}}}}
	}
	passed, blocked := call(alert.Low, policy.Alert), call(alert.Medium, policy.Deny)
	for want, list := range map[string][]alert.Alert{"was sometimes blocked": {passed, blocked}, "was blocked": {blocked, blocked}} {
		rows := listOf(cli.Platform{}, list)
		if rows[0].Row != nil || !strings.Contains(rows[1].Row.Summary, want) {
			t.Errorf("got %+v, want one row with %q", rows, want)
		}
	}
}
