package alertcmd

import (
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestShortened: of a long sentence people still read what became of it.
func TestShortened(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"shop/a → shop/b TCP/80: blocked", "shop/a → shop/b TCP/80: blocked"},
		{"default/shop-api → default/shop-db TCP/5432: let through", "default/shop-api → shop-db TCP/5432: let through"},
		{"default/checkout-service → default/payment-service TCP/5432: blocked", "default/checkout-service → payment-ser…: blocked"},
		{"default/shop-cache scans 6 ports of default/shop-db", "default/shop-cache scans 6 ports of shop-db"},
		{"a workload sends far more than its service ever did", "a workload sends far more than its service ever…"},
	} {
		if got := shortened(c.text, 48); got != c.want {
			t.Errorf("%q, want %q", got, c.want)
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
		(&app{&cli.Env{Out: &out}}).printAlerts(c.all)
		if !strings.HasSuffix(strings.TrimSpace(out.String()), "abc  "+c.want) {
			t.Errorf("%s\nwant\n%s", out.String(), c.want)
		}
	}
}

func TestClientThatAlsoGotInIsPartlyBlocked(t *testing.T) {
	call := func(severity alert.Severity, verdict policy.Verdict) alert.Alert {
		return alert.Alert{ID: "abc", Kind: alert.DeniedBy, Severity: severity, Verdict: verdict, Last: time.Now(), Details: &alert.Details{Edges: []alert.Edge{{}}}}
	}
	passed, blocked := call(alert.Low, policy.Alert), call(alert.Medium, policy.Deny)
	for want, list := range map[string][]alert.Alert{": partly blocked": {passed, blocked}, ": blocked": {blocked, blocked}} {
		rows := withCallsThatPassed(representatives(list), list)
		if len(rows) != 1 || !strings.HasSuffix(alert.TitleOf(&rows[0]), want) {
			t.Errorf("got %+v, want one row that ends with %q", rows, want)
		}
	}
}
