package alert

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// The suggested commands for an outage neither allow an earlier, unrelated denial nor block the
// traffic of the outage.
func TestOutageIsItsOwnAlert(t *testing.T) {
	b := newTestFolder()
	wrong := b.see(time.Minute, sample("shop/web", "shop/vault", 8200))
	db, cache := sample("shop/web", "shop/db", 5432), sample("shop/web", "shop/cache", 6379)
	db.edge.Until = "generation 7" + ToUndo + ": bulkhead policy rollback 6)"
	cache.edge.Until = db.edge.Until
	sent := b.see(time.Minute, db, cache)
	if len(sent) != 1 || sent[0].ID == wrong[0].ID {
		t.Fatalf("sent %+v after %+v", sent, wrong)
	}
	want := "passed until " + db.edge.Until + "; if these are expected: bulkhead allow " + sent[0].ID + " shop/db:TCP/5432 shop/cache:TCP/6379"
	if sent[0].Advice != want {
		t.Errorf("advice %q, want %q", sent[0].Advice, want)
	}
	db.edge.Until = "" // as if another change had followed
	b.see(time.Minute, db, sample("shop/web", "shop/billing", 5432))
	if got, want := short(b.List()), "denied shop/web ×3 edges 2"; len(b.List()) != 2 || !strings.Contains(got, want) {
		t.Errorf("alerts %q, want two, and among them %q", got, want)
	}
}

// The command in a notification does not affect edges that are added to the alert later.
func TestCommandsNameTheirSubjects(t *testing.T) {
	denial := func(server string, port uint16) Alert {
		a := sample("shop/web", server, port)
		a.Advice = "if this is expected, add a rule"
		return a
	}
	tamper := func(change string) Alert {
		w := &identity.Workload{Namespace: "shop", Name: "web-1", Service: identity.Service{Namespace: "shop", Name: "web"}}
		return Tampering{Workload: w, What: change, Harmless: true, Changes: []string{change}}.Alert("n1")
	}
	later := []Alert{denial("shop/login", 22), denial("shop/orders", 5432), tamper("a route was added")}
	for name, first := range map[string]Alert{"connection": denial("shop/login", 8080), "change": tamper("a table was added")} {
		b := newTestFolder()
		sent := b.see(time.Minute, first)[0]
		args := strings.Fields(regexp.MustCompile(`bulkhead allow ([^,;]+)`).FindStringSubmatch(sent.Advice)[1])
		b.see(time.Minute, later...)
		var selected []string
		for _, a := range b.List() {
			only := a.Only(args[1:]...)
			selected = append(selected, only.Subjects()...)
		}
		if args[0] != sent.ID || len(selected) != 1 || !slices.Equal(selected, sent.Subjects()) {
			t.Errorf("%s: %q selects %q", name, sent.Advice, selected)
		}
	}
}

// TestHeadingMatchesReason verifies that the port of an aggregated alert is that of the event in its reason.
func TestHeadingMatchesReason(t *testing.T) {
	b := newTestFolder()
	for _, protocol := range []identity.Protocol{identity.TCP, identity.UDP} {
		b.see(time.Second, rawSocket(&Case{Record: flow.Record{Server: netip.MustParseAddr("192.0.2.1"), Protocol: protocol, Port: 6379}}))
	}
	if a := b.List()[0]; a.Count != 2 || !strings.Contains(a.Reason, flow.PortName(a.Protocol, a.Port)) {
		t.Errorf("%s/%d ×%d: %s", a.Protocol, a.Port, a.Count, a.Reason)
	}
}
