package alert

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// denials is a folder whose clock the test moves.
type denials struct {
	Folder
	now time.Time
}

func newDenials() *denials {
	d := &denials{now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
	d.Now = func() time.Time { return d.now }
	return d
}

// deny adds a denial, and waits until it is sent.
func (d *denials) deny(client Party, port uint16) {
	a := Alert{Kind: DeniedBy, Severity: Medium, Verdict: policy.Deny, Client: client, Server: Party{Service: "shop/db"},
		Protocol: identity.TCP, Port: port, First: d.now, Last: d.now, Reason: client.name() + " was blocked"}
	a.Advice = "bulkhead allow " + a.ownID()
	d.Add(a, policy.Ingress)
	d.now = d.now.Add(10 * time.Second)
	d.Due()
}

func TestNewCallAfterQuietIsNewAlert(t *testing.T) {
	web := Party{Service: "shop/web"}
	id := idOf(web.Service)
	wait := func(d *denials) { d.now = d.now.Add(time.Hour) }
	for _, tt := range []struct {
		name    string
		between func(*denials)
		port    uint16
		alerts  int
	}{
		{"shortly afterwards", func(*denials) {}, 81, 1},
		{"the same call an hour later", wait, 80, 1},
		{"an hour later", wait, 81, 2},
		{"while only the old call repeats", func(d *denials) { wait(d); d.deny(web, 80) }, 81, 2},
		{"after an acknowledgement", func(d *denials) { d.Ack(id) }, 81, 2},
		{"after it was allowed", func(d *denials) { d.Reconsider(func(*Alert, Edge) bool { return true }) }, 81, 2},
		{"while it is muted", func(d *denials) { d.Mute(id, d.now.Add(2*time.Hour)); wait(d) }, 81, 1},
	} {
		d := newDenials()
		d.deny(web, 80)
		tt.between(d)
		d.deny(web, tt.port)
		d.deny(web, tt.port)
		list := d.List()
		if len(list) != tt.alerts {
			t.Fatalf("%s: %d alerts, want %d", tt.name, len(list), tt.alerts)
		}
		if last := list[len(list)-1]; len(list) == 2 && (list[0].ID != id || len(list[0].Details.Edges) != 1 || last.ID == id ||
			!strings.Contains(last.Advice, "bulkhead allow "+last.ID+" shop/db:TCP/81")) {
			t.Errorf("%s: alerts %+v", tt.name, list)
		}
	}
}

func TestOutsideClientsAreNamed(t *testing.T) {
	d := newDenials()
	client := func(n byte) Party { return Party{Service: "world", Addr: netip.AddrFrom4([4]byte{198, 51, 100, n})} }
	expect := func(reason, subject string) {
		t.Helper()
		list := d.List()
		if len(list) != 1 || !strings.HasPrefix(list[0].Reason, reason) || !slices.Equal(list[0].Subjects(), []string{"shop/db:TCP/80", subject}) {
			t.Fatalf("alerts %+v, want one about %q with the subject %s", list, reason, subject)
		}
	}
	d.deny(client(1), 80)
	d.deny(client(2), 80)
	expect("2 outside hosts (198.51.100.1, 198.51.100.2) tried 1 port of shop/db", "from:198.51.100.1")
	only := d.List()[0].Only("shop/db", "from:198.51.100.2")
	if edges := only.Details.Edges; len(edges) != 1 || !slices.Equal(edges[0].Clients.List(), []netip.Addr{client(2).Addr}) {
		t.Errorf("the edges of the second client: %+v", edges)
	}
	d.Reconsider(func(_ *Alert, e Edge) bool { return e.Clients.List()[0] == client(1).Addr })
	expect("198.51.100.2 tried", "from:198.51.100.2")
	for n := range byte(100) {
		d.deny(client(3+n), 80)
	}
	expect("31 or more outside hosts (", "from:198.51.100.2")
}
