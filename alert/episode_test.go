package alert

import (
	"fmt"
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

// TestIDIsNotReused verifies that the alerts of a client share an ID only until one of them is acknowledged or muted,
// whatever their kinds.
func TestIDIsNotReused(t *testing.T) {
	web := Party{Service: "shop/web"}
	w := &identity.Workload{Namespace: "shop", Name: "web-1", Service: identity.Service{Namespace: "shop", Name: "web"}}
	kinds := map[Kind]func(d *denials, n uint16){
		DeniedBy: func(d *denials, n uint16) { d.deny(web, n) },
		Tamper: func(d *denials, n uint16) {
			d.Add(Tampering{Time: d.now, Workload: w, What: fmt.Sprint("change ", n), Changes: []string{"route"}}.Alert("a"), 0)
		},
		DeniedLookup: func(d *denials, n uint16) {
			d.Add(Lookup{Time: d.now, Workload: w, Name: fmt.Sprintf("n%d.example", n)}.Alert("a"), 0)
		},
	}
	id := idOf(web.Service)
	for name, mark := range map[string]func(*denials){
		"open":         func(*denials) {},
		"acknowledged": func(d *denials) { d.Ack(id) },
		"muted":        func(d *denials) { d.Mute(id, d.now.Add(time.Hour)) },
	} {
		for first, raiseFirst := range kinds {
			for second, raiseSecond := range kinds {
				if first == DeniedBy && second == DeniedBy {
					continue // see TestNewCallAfterQuietIsNewAlert
				}
				d := newDenials()
				raiseFirst(d, 1)
				mark(d)
				d.now = d.now.Add(time.Minute)
				for _, n := range []uint16{2, 2, 3} {
					raiseSecond(d, n)
				}

				list := d.List()
				later := list[len(list)-1].ID
				if list[0].ID != id || (later == id) != (name == "open") || len(list) > 3 {
					t.Fatalf("%s after %s, %s: %+v", second, first, name, list)
				}
				for _, a := range list[1:] {
					if a.ID != later || a.Kind != DeniedLookup && !strings.Contains(a.Advice, "bulkhead allow "+later) {
						t.Errorf("%s after %s, %s: ID %s and advice %q, want the ID %s", second, first, name, a.ID, a.Advice, later)
					}
				}
			}
		}
	}
}
