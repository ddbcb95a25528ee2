package alert

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// fleet simulates the folders of several nodes, which share a clock and exchange alerts with a
// delay.
type fleet struct {
	t     *testing.T
	clock *clock
	nodes []*Folder
	sent  []Alert
	lag   int // number of ticks before the other nodes receive an update
	late  []func()
}

func newFleet(t *testing.T, names ...string) *fleet {
	f := &fleet{t: t, clock: &clock{morning}, lag: 2}
	for _, name := range names {
		f.nodes = append(f.nodes, &Folder{Now: f.clock.read, Node: name})
	}
	return f
}

// pass advances the clock by d and returns the alerts that were sent since the last call.
func (f *fleet) pass(d time.Duration) string {
	for end := f.clock.now.Add(d); f.clock.now.Before(end); f.clock.forward(dueEvery) {
		for _, n := range f.nodes {
			f.sent = append(f.sent, n.Due()...)
			var changed []Shared
			var gone []string
			select {
			case <-n.HasNews():
				changed, gone = n.News()
			default:
			}
			f.late = append(f.late, func() { f.finalize(n, changed, gone) })
		}
		for len(f.late) > f.lag*len(f.nodes) {
			f.late[0]()
			f.late = f.late[1:]
		}
	}
	out := short(f.sent)
	f.sent = nil
	return out
}

func (f *fleet) finalize(from *Folder, changed []Shared, gone []string) {
	for _, to := range f.nodes {
		for _, s := range changed {
			raw, err := json.Marshal(s)
			if err != nil {
				f.t.Fatal(err)
			}
			if len(raw) > 12<<10 {
				f.t.Errorf("%d bytes for the others", len(raw))
			}
			var received Shared
			if err := json.Unmarshal(raw, &received); err != nil {
				f.t.Fatal(err)
			}
			if to != from {
				to.Hear(from.Node, s.Key, &received)
			}
		}
		for _, key := range gone {
			if to != from {
				to.Hear(from.Node, key, nil)
			}
		}
	}
}

func (f *fleet) see(node int, list ...Alert) {
	for _, a := range list {
		a.First, a.Last = f.clock.now, f.clock.now
		f.sent = append(f.sent, f.nodes[node].Add(a, policy.Egress)...)
	}
}

// TestRollOut runs a new version on three nodes that needs three new edges, of which one goes to an
// outside host and one is not denied. The cluster sends one notification, and each node lists one
// alert.
func TestRollOut(t *testing.T) {
	f := newFleet(t, "a", "b", "c")
	edge := func(server string, verdict policy.Verdict) Alert {
		a := sample("shop/web", server, 443)
		a.Verdict, a.Details = verdict, &Details{Version: "2.4"}
		if verdict == policy.Allow {
			a.Kind = NewEdge
		}
		if server == "world" {
			a.Server.Addr, a.Server.Name = netip.MustParseAddr("198.51.100.7"), "api.example.com"
		}
		return a
	}
	for node := range f.nodes {
		f.see(node, edge("shop/db", policy.Deny), edge("shop/cart", policy.Allow), edge("world", policy.Deny))
		f.clock.forward(dueEvery)
	}
	if got := f.pass(time.Minute); strings.Count(got, "shop/web") != 1 || !strings.HasSuffix(got, " edges 3") {
		t.Errorf("sent %s", got)
	}
	for _, n := range f.nodes {
		list := n.List()
		if got := short(list); len(list) != 1 || list[0].Count != 9 || len(list[0].Details.Edges) != 3 {
			t.Errorf("node %s lists %s", n.Node, got)
		}
	}
	f.see(2, edge("shop/db", policy.Deny))
	if got := f.pass(24 * time.Hour); got != "" {
		t.Errorf("sent again: %s", got)
	}
	id := f.nodes[1].List()[0].ID
	if f.nodes[1].Ack(id) == 0 {
		t.Error("nothing to take notice of")
	}
	f.pass(time.Second)
	for _, n := range f.nodes {
		if n.List()[0].Details.Acked.IsZero() {
			t.Errorf("node %s does not know of the acknowledgement", n.Node)
		}
	}
}

// TestDeniedAgainOnTwoNodes revokes a permission of pods on two nodes, long after the first alert was
// acknowledged. The cluster sends one notification, and each node lists it.
func TestDeniedAgainOnTwoNodes(t *testing.T) {
	f := newFleet(t, "a", "b")
	denied := sample("shop/web", "shop/db", 5432)
	f.see(0, denied)
	f.see(1, denied)
	if got := f.pass(time.Minute); strings.Count(got, "shop/web") != 1 {
		t.Fatalf("sent %s", got)
	}
	f.nodes[1].Ack(f.nodes[1].List()[0].ID)
	f.pass(time.Minute)
	for _, n := range f.nodes {
		n.Reconsider(func(*Alert, Edge) bool { return true })
	}
	f.pass(time.Hour)
	for _, n := range f.nodes {
		if a := n.List()[0]; !strings.HasSuffix(a.Title, "passes now") || a.Details.Acked.IsZero() {
			t.Errorf("node %s: %q, acknowledged %v", n.Node, a.Title, a.Details.Acked)
		}
		n.Reconsider(func(*Alert, Edge) bool { return false })
	}
	f.see(1, denied)
	f.clock.forward(dueEvery)
	f.see(0, denied)
	if got := f.pass(time.Minute); strings.Count(got, "shop/web") != 1 {
		t.Errorf("denied again, and sent %q", got)
	}
	for _, n := range f.nodes {
		if a := n.List()[0]; !strings.HasSuffix(a.Title, "blocked") || !a.Details.Acked.IsZero() {
			t.Errorf("node %s: %q, acknowledged %v", n.Node, a.Title, a.Details.Acked)
		}
	}
}

// TestOutageOnOtherNode checks that a node reports an outage immediately, even if another node has
// already reported other denials of the client. If two nodes see the outage, only one reports it.
func TestOutageOnOtherNode(t *testing.T) {
	f := newFleet(t, "a", "b")
	f.see(0, sample("shop/web", "shop/old", 22))
	if got := f.pass(time.Minute); got != "denied shop/web ×1" {
		t.Fatalf("sent %q", got)
	}
	for i, change := range []string{"generation 7", "generation 8"} {
		cut := sample("shop/web", "shop/db", 5432+uint16(i))
		cut.edge.Until = change
		f.see(1, cut)
		if i > 0 {
			f.see(0, cut)
		}
		if got := f.pass(10 * time.Second); strings.Count(got, "shop/web") != 1 {
			t.Errorf("%s: sent %q", change, got)
		}
	}
}

// A node that did not see a connection still shows immediately when it is allowed again, and when
// it is denied again.
func TestAllowedAgainOnAllNodes(t *testing.T) {
	f := newFleet(t, "a", "b")
	f.see(1, sample("shop/web", "shop/db", 5432))
	f.pass(time.Minute)
	for _, passes := range []bool{true, false} {
		f.nodes[1].Reconsider(func(*Alert, Edge) bool { return passes })
		f.pass(2 * time.Second)
		if a := f.nodes[0].List()[0]; strings.HasSuffix(a.Title, "passes now") != passes {
			t.Errorf("%q, and passes: %v", a.Title, passes)
		}
	}
}

// A node that acknowledges another node's scan alert still lists the attempts at each port.
func TestScanCountedAfterAck(t *testing.T) {
	f := newFleet(t, "a", "b")
	scan := sample("shop/web", "shop/db", 22)
	scan.Kind, scan.Severity, scan.Ports = PortScan, High, 1
	scan.Node = "b"
	scan.Details = &Details{Edges: []Edge{{Server: "shop/db", Protocol: identity.TCP, Port: 22, Count: 3}}}
	f.see(1, scan)
	f.pass(time.Minute)
	f.nodes[0].Ack(f.nodes[0].List()[0].ID)
	f.pass(time.Second)
	for _, n := range f.nodes {
		if e := n.List()[0].Details.Edges; len(e) != 1 || e[0].Count != 3 || n.List()[0].Node != "b" {
			t.Errorf("node %s lists, from node %s, %+v", n.Node, n.List()[0].Node, e)
		}
	}
}

// A restarted daemon shares its restored alerts even if no new event occurs.
func TestSharedAfterRestart(t *testing.T) {
	f := newFleet(t, "a", "b")
	f.see(0, sample("shop/web", "shop/db", 22))
	f.pass(time.Minute)
	stored, _ := f.nodes[0].Changes()
	next := &Folder{Now: f.clock.read, Node: "a"}
	next.Restore(stored)
	if changed, _ := next.News(); len(changed) != 1 {
		t.Errorf("it shares %d alerts, want 1", len(changed))
	}
}

// An acknowledged alert that escalates is listed as unacknowledged on every node.
func TestEscalationAfterAck(t *testing.T) {
	f := newFleet(t, "a", "b")
	acked := func(when string, want bool) {
		t.Helper()
		for _, n := range f.nodes {
			if list := n.List(); len(list) != 1 || list[0].Details.Acked.IsZero() == want {
				t.Errorf("%s: node %s lists %s, want acknowledged %t", when, n.Node, short(list), want)
			}
		}
	}
	f.see(0, sample("shop/web", "shop/db", 22))
	f.pass(time.Minute)
	acked("sent", false)
	f.nodes[1].Ack(f.nodes[1].List()[0].ID)
	f.see(0, sample("shop/web", "shop/db", 22))
	f.pass(time.Hour)
	acked("the same goes on", true)
	f.see(0, sample("shop/web", "shop/cart", 22))
	if got := f.pass(time.Hour); got != "denied shop/web ×1" {
		t.Errorf("sent %q", got)
	}
	for _, n := range f.nodes {
		if list := n.List(); len(list) != 2 || list[0].Details.Acked.IsZero() || !list[1].Details.Acked.IsZero() || list[0].ID == list[1].ID {
			t.Errorf("one more: node %s lists %s, want the acknowledged alert and a new one", n.Node, short(list))
		}
	}
}

// A node does not repeat an alert that another node has sent, unless it has new edges or its
// severity is high.
func TestNoDuplicateFromOtherNode(t *testing.T) {
	f := newFleet(t, "a", "b")
	f.see(1, sample("shop/web", "shop/db", 22))
	if got := f.pass(time.Minute); got != "denied shop/web ×1" {
		t.Errorf("the first: %q", got)
	}
	f.see(0, sample("shop/web", "shop/db", 22))
	if got := f.pass(10 * time.Minute); got != "" {
		t.Errorf("the same on another node: %q", got)
	}
	f.see(0, sample("shop/web", "shop/cart", 22))
	if got := f.pass(time.Hour); got != "denied shop/web ×3 edges 2" {
		t.Errorf("one more: %q", got)
	}
	high := sample("shop/web", "shop/db", 22)
	high.Severity = High
	f.see(0, high)
	f.see(1, high)
	if got := f.pass(time.Hour); got != "denied shop/web ×4 edges 2\ndenied shop/web ×4 edges 2" {
		t.Errorf("what is high: %q", got)
	}
}

// A member that announces an alert but never sends it delays the other nodes only briefly.
func TestSilentMember(t *testing.T) {
	f := newFleet(t, "b")
	a := sample("shop/web", "shop/db", 22)
	f.see(0, a)
	changed, _ := f.nodes[0].News()
	claim := changed[0]
	claim.Alert = claim.Alert.clone()
	f.nodes[0].Hear("a", claim.Key, &claim)
	if got := f.pass(2 * claimTimeout); got != "denied shop/web ×2" {
		t.Errorf("got %q", got)
	}
	for i := range 2 * maxRemoteAlerts {
		f.nodes[0].Hear("a", fmt.Sprint(i), &claim)
	}
	if len(f.nodes[0].remote) != maxRemoteAlerts {
		t.Errorf("%d alerts of others", len(f.nodes[0].remote))
	}
	for i := range 2 * maxShared {
		f.see(0, sample(fmt.Sprint("shop/s", i), "shop/db", 22))
	}
	if changed, _ := f.nodes[0].News(); len(changed) != maxShared {
		t.Errorf("%d alerts for the others", len(changed))
	}
}
