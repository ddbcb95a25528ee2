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

func sample(client, server string, port uint16) Alert {
	return Alert{Kind: DeniedBy, Severity: Medium, Client: Party{Service: client, Workload: client + "-1"}, Server: Party{Service: server},
		Protocol: identity.TCP, Port: port, Count: 1, First: morning, Last: morning, Reason: "because"}
}

// testFolder is a Folder with a fake clock.
type testFolder struct {
	*Folder
	*clock
}

func newTestFolder() testFolder {
	c := &clock{morning}
	return testFolder{&Folder{Now: c.read, Different: 5}, c}
}

// see adds alerts at the current time, advances the clock by d, and returns the alerts that were
// sent.
func (b testFolder) see(d time.Duration, list ...Alert) (out []Alert) {
	for _, a := range list {
		a.First, a.Last = b.now, b.now
		out = append(out, b.Add(a, 0)...)
	}
	for end := b.now.Add(d); b.now.Before(end); {
		b.forward(min(dueEvery, end.Sub(b.now)))
		out = append(out, b.Due()...)
	}
	return out
}

// short formats alerts by their distinguishing fields.
func short(list []Alert) string {
	var out []string
	for _, a := range list {
		s := fmt.Sprintf("%s %s ×%d", a.Kind, a.Client.Service, a.Count)
		if a.Details != nil && len(a.Details.Edges) > 1 {
			s += fmt.Sprintf(" edges %d", len(a.Details.Edges))
		}
		out = append(out, s)
	}
	return strings.Join(out, "\n")
}

// An alert that was sent while the clock was hours ahead does not delay updates after the clock is
// corrected.
func TestClockSetBack(t *testing.T) {
	b := newTestFolder()
	b.forward(5 * time.Hour)
	b.see(10*time.Second, sample("shop/web", "shop/db", 22))
	stored, _ := b.Changes()
	next := newTestFolder()
	next.Restore(stored)
	if got := short(next.see(10*time.Minute, sample("shop/web", "shop/db", 80))); got != "denied shop/web ×2 edges 2" {
		t.Errorf("sent within ten minutes: %q", got)
	}
}

// A connection that was allowed and is denied again is reported again, even if its alert was
// acknowledged.
func TestDeniedAgain(t *testing.T) {
	b := newTestFolder()
	at := func(port uint16) Alert { return sample("shop/web", "shop/db", port) }
	repeat := func(port uint16) Alert { a := at(port); a.repeat = true; return a }
	only := func(port uint16) func(*Alert, Edge) bool {
		return func(_ *Alert, e Edge) bool { return e.Port == port }
	}
	for _, st := range []struct {
		name string
		do   func()
		add  []Alert
		want string
	}{
		{"at first", func() {}, []Alert{at(22), at(80)}, "denied shop/web ×2 edges 2"},
		{"acknowledged", func() { b.Ack(b.List()[0].ID) }, []Alert{at(22)}, ""},
		{"one is allowed, the other one goes on", func() { b.Reconsider(only(80)) }, []Alert{at(22)}, ""},
		{"what was counted before it was allowed", func() {}, []Alert{repeat(80)}, ""},
		{"it is denied again", func() { b.forward(time.Minute) }, []Alert{at(80)}, "denied shop/web ×6 edges 2"},
		{"and goes on", func() {}, []Alert{at(80)}, ""},
		{"allowed for a while, and counted since", func() { b.Reconsider(only(80)); b.Reconsider(only(1)) }, []Alert{repeat(80)}, "denied shop/web ×8 edges 2"},
	} {
		st.do()
		for i := range st.add {
			st.add[i].First, st.add[i].Last = b.now, b.now
		}
		if got := short(b.see(3*time.Second, st.add...)); got != st.want {
			t.Errorf("%s: %q, want %q", st.name, got, st.want)
		}
	}
	if a := b.List()[0]; !a.Details.Acked.IsZero() {
		t.Error("it is not on the list of what waits")
	}
}

// TestDeduplicate checks which alerts are sent after each step of a sequence of events.
func TestDeduplicate(t *testing.T) {
	b := newTestFolder()
	toWorld := func(addr string, port uint16) Alert {
		a := sample("shop/web", "world", port)
		a.Server.Addr = netip.MustParseAddr(addr)
		return a
	}
	pod2 := sample("shop/web", "shop/db", 22)
	pod2.Client.Workload = "shop/web-2"
	worse := sample("shop/web", "shop/db", 22)
	worse.Severity = High
	for _, st := range []struct {
		name string
		wait time.Duration
		add  []Alert
		want string
	}{
		{"three new edges of two pods are one alert", 3 * time.Second,
			[]Alert{sample("shop/web", "shop/db", 22), pod2, sample("shop/web", "shop/cart", 80), sample("shop/web", "shop/ad", 80)}, "denied shop/web ×4 edges 3"},
		{"repeats are only counted", 10 * time.Minute, []Alert{pod2, pod2}, ""},
		{"another client is another alert", 3 * time.Second, []Alert{sample("shop/ad", "shop/db", 22)}, "denied shop/ad ×1"},
		{"one more edge waits for company, from the last message on", 3 * time.Second, []Alert{sample("shop/web", "shop/mail", 25)}, "denied shop/web ×7 edges 4"},
		{"the next at least five minutes", 5*time.Minute - 4*time.Second, []Alert{sample("shop/web", "shop/mail", 26)}, ""},
		{"and twice as long after each message", 6 * time.Minute, nil, "denied shop/web ×8 edges 5"},
		{"a higher severity is sent immediately", 0, []Alert{worse}, "denied shop/web ×9 edges 5"},
		{"but once", time.Hour, []Alert{worse}, ""},
		{"outside clients are aggregated across ports", 3 * time.Second,
			[]Alert{toWorld("198.51.100.1", 443), toWorld("198.51.100.2", 443), toWorld("198.51.100.2", 53)}, "denied shop/web ×3 edges 3"},
		{"a new outside port is a new alert", 3 * time.Second, []Alert{toWorld("198.51.100.2", 25)}, "denied shop/web ×1"},
		{"what happens once a day stays one alert", 24 * time.Hour, []Alert{sample("shop/night", "shop/db", 22)}, "denied shop/night ×1"},
		{"", 24 * time.Hour, []Alert{sample("shop/night", "shop/db", 22)}, ""},
		{"after a longer time it is news", 3 * time.Second, []Alert{sample("shop/ad", "shop/db", 22)}, "denied shop/ad ×1"},
	} {
		if got := short(b.see(st.wait, st.add...)); got != st.want {
			t.Errorf("%s: got\n%s\nwant\n%s", st.name, got, st.want)
		}
	}
}

// TestSeveralEdges checks the reason of an alert that aggregates several edges.
func TestSeveralEdges(t *testing.T) {
	defer func(l *time.Location) { time.Local = l }(time.Local)
	time.Local = time.UTC
	b := newTestFolder()
	var list []Alert
	for i, verdict := range []policy.Verdict{policy.Deny, policy.Deny, policy.Deny} {
		a := sample("shop/web", []string{"shop/db", "shop/cart", "shop/ad"}[i], 80)
		a.Verdict, a.Details = verdict, &Details{Version: "2.4"}
		list = append(list, a)
	}
	got := b.see(3*time.Second, list...)
	want := "medium denied shop/web → shop/db deny: shop/web 2.4 tries 3 new calls since 08:00 UTC: shop/db on TCP/80, shop/cart on TCP/80 and shop/ad on TCP/80; all were blocked\n" +
		fmt.Sprintf("  if these are expected: bulkhead allow %[1]s; if not: bulkhead deny %[1]s", idOf("shop/web")+" shop/db:TCP/80 shop/cart:TCP/80 shop/ad:TCP/80")
	if len(got) != 1 || line(got[0]) != want {
		t.Errorf("got\n%s\nwant\n%s", line(got[0]), want)
	}
}

// Alerts that were sent in one notification are found under each of their kinds.
func TestListOfKindFindsParts(t *testing.T) {
	b := newTestFolder()
	denied := sample("shop/web", "shop/db", 80)
	denied.Verdict, denied.Severity = policy.Deny, High
	unseen := sample("shop/web", "shop/cart", 80)
	unseen.Verdict, unseen.Kind = policy.Allow, NewEdge
	const whole = "denied shop/web ×2 edges 2"
	if got := short(b.see(3*time.Second, denied, unseen)); got != whole {
		t.Fatalf("sent %q, want %q", got, whole)
	}
	for kind, want := range map[Kind]string{"": whole, DeniedBy: whole, NewEdge: "new-edge shop/web ×1", Tamper: ""} {
		if got := short(b.ListOfKind(kind, nil)); got != want {
			t.Errorf("kind %q: got %q, want %q", kind, got, want)
		}
	}
}

// A port-scan alert from another detector need not list the ports.
func TestScanWithoutPorts(t *testing.T) {
	b := newTestFolder()
	scan := Alert{Kind: PortScan, Severity: High, Client: Party{Service: "shop/web"}, Ports: 30, Reason: "30 ports"}
	if got := short(b.see(3*time.Second, sample("shop/web", "shop/db", 22), scan)); got != "port-scan shop/web ×1\ndenied shop/web ×1" {
		t.Error(got)
	}
}

// A connection that both ends report is counted once.
func TestBothEndsCountOnce(t *testing.T) {
	b := newTestFolder()
	for _, end := range []policy.Direction{policy.Egress, policy.Ingress, policy.Egress} {
		b.Add(sample("shop/web", "shop/db", 22), end)
	}
	if got := short(b.Flush()); got != "denied shop/web ×2" {
		t.Error(got)
	}
}

// A restored folder lists the same alerts and does not send them again.
func TestFolderRestore(t *testing.T) {
	b := newTestFolder()
	b.see(3*time.Second, sample("shop/web", "shop/db", 22), sample("shop/web", "shop/ad", 22), Tampering{What: "a"}.Alert("n1"))
	changed, _ := b.Changes()
	raw, err := json.Marshal(changed)
	if err != nil {
		t.Fatal(err)
	}
	if again, _ := b.Changes(); len(again) != 0 {
		t.Errorf("%d records changed without an alert", len(again))
	}
	var stored []Record
	if err := json.Unmarshal(raw, &stored); err != nil {
		t.Fatal(err)
	}
	next := newTestFolder()
	next.now = b.now
	next.Restore(stored)
	if got, want := short(next.List()), short(b.List()); got != want || len(next.List()) != 2 {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := next.see(time.Hour, sample("shop/web", "shop/db", 22), Tampering{What: "a"}.Alert("n1")); len(got) != 0 {
		t.Errorf("sent again: %s", short(got))
	}
	b.Add(sample("shop/ad", "shop/db", 22), 0) // the daemon crashes before it sends this one
	changed, _ = b.Changes()
	crashed := newTestFolder()
	crashed.now = b.now
	crashed.Restore(changed)
	if got := short(crashed.see(3 * time.Second)); got != "denied shop/ad ×1" {
		t.Errorf("after a crash: %q", got)
	}
	if got := short(next.List()); got != "tamper node ×2\ndenied shop/web ×3 edges 2" {
		t.Errorf("got %s", got)
	}
}

// An acknowledged alert is sent again only if it escalates. A muted alert is not sent at all.
func TestAckAndMute(t *testing.T) {
	b := newTestFolder()
	b.see(3*time.Second, sample("shop/web", "shop/db", 22))
	id := b.List()[0].ID
	if b.Ack(id) != 1 || b.Ack("nobody") != 0 {
		t.Error("ack found the wrong number")
	}
	if got := b.see(time.Hour, sample("shop/web", "shop/db", 22)); len(got) != 0 {
		t.Errorf("sent after ack: %s", short(got))
	}
	b.Mute(id, b.now.Add(2*time.Hour))
	worse := sample("shop/web", "shop/db", 23)
	worse.Severity = Critical
	if got := b.see(time.Hour, worse); len(got) != 0 {
		t.Errorf("sent while muted: %s", short(got))
	}
	if got := short(b.see(time.Hour + time.Minute)); got != "denied shop/web ×3 edges 2" {
		t.Errorf("after the end of mute: %q", got)
	}
}

func TestFolderSizeLimit(t *testing.T) {
	b := newTestFolder()
	b.Keys = 10
	for i := range 100 {
		b.see(time.Second, sample(fmt.Sprintf("shop/s%d", i), "shop/db", 1))
	}
	if len(b.entries) != 10 {
		t.Errorf("%d alerts remembered, want 10", len(b.entries))
	}
	for i := range 100 {
		b.Add(sample("shop/evil", "shop/db", uint16(i)), 0)
	}
	all := b.Flush()
	a := all[len(all)-1]
	if a.Count != 100 || len(a.Details.Edges) != maxEdges || a.Details.More != 100-maxEdges {
		t.Errorf("×%d, %d edges and %d more; want 100, %d and the rest", a.Count, len(a.Details.Edges), a.Details.More, maxEdges)
	}
	if _, removed := b.Changes(); len(removed) < 90 {
		t.Errorf("%d keys to take out of the store", len(removed))
	}
}

// A client that causes many distinct events of one kind does not displace other alerts.
func TestAlertStorm(t *testing.T) {
	b := newTestFolder()
	act := func(client, what, why string, severity Severity) []Alert {
		a := Tampering{Time: b.now, What: what, Why: why, Severity: severity}.Alert("n1")
		a.Client.Service = client
		return b.Add(a, 0)
	}
	sent := 0
	for i := range 100 {
		sent += len(act("shop/evil", fmt.Sprintf("interface x%d was added", i), "a way out", High))
	}
	if sent != 6 {
		t.Errorf("%d alerts of 100 interfaces; want 5 and one for the rest", sent)
	}
	for _, other := range [][]Alert{act("shop/evil", "the ruleset was flushed", "to be rid of it", Critical), act("shop/web", "interface y was added", "a way out", High)} {
		if len(other) != 1 {
			t.Errorf("buried: got %v", other)
		}
	}
	last := b.List()
	if rest := last[len(last)-1]; len(last) != 8 {
		t.Errorf("%d alerts, the last %+v", len(last), rest)
	}
}

// An outage is reported immediately and once per change, even if other denials of the client were
// reported before.
func TestOutageIsSentImmediately(t *testing.T) {
	b := newTestFolder()
	for _, port := range []uint16{1, 2, 3} {
		b.see(12*time.Minute, sample("shop/web", "shop/old", port))
	}
	cut := func(port uint16, change string) Alert {
		a := sample("shop/web", "shop/db", port)
		a.edge.Until = change
		return a
	}
	for _, st := range []struct {
		name string
		add  []Alert
		want string
	}{
		{"another denial waits for company", []Alert{sample("shop/web", "shop/old", 4)}, ""},
		{"so does the next one", []Alert{sample("shop/web", "shop/old", 5)}, ""},
		{"a change cuts two off", []Alert{cut(80, "generation 7"), cut(443, "generation 7")}, "denied shop/web ×2 edges 2"},
		{"and a third one later", []Alert{cut(22, "generation 7")}, ""},
		{"so does the next change", []Alert{cut(25, "generation 8")}, "denied shop/web ×1"},
	} {
		if got := short(b.see(3*time.Second, st.add...)); got != st.want {
			t.Errorf("%s: sent %q, want %q", st.name, got, st.want)
		}
	}
}

// If an edge was allowed and then denied again, the denial is not attributed to the change that
// first blocked it.
func TestClosedByAnotherChange(t *testing.T) {
	b := newTestFolder()
	a := sample("shop/web", "shop/db", 80)
	a.edge.Until = "generation 7"
	b.see(time.Minute, a)
	for _, passes := range []bool{true, false} {
		b.Reconsider(func(*Alert, Edge) bool { return passes })
	}
	if n, change := b.List()[0].Details.latestChange(); n != 0 {
		t.Errorf("%d edges are reported as passing until %s", n, change)
	}
}

// A muted client's outage is also reported if it shows only in the counter of an edge that was
// denied shortly before.
func TestMutedClientIsCutOffAgain(t *testing.T) {
	b := newTestFolder()
	a := sample("shop/web", "shop/db", 5432)
	a.edge.Until = "generation 7"
	b.see(time.Minute, a)
	b.Reconsider(func(*Alert, Edge) bool { return true })
	b.Mute(b.List()[0].ID, b.now.Add(8*time.Hour))
	b.forward(30 * time.Second)
	a.edge.Until, a.repeat = "generation 9", true
	for _, want := range []string{"denied shop/web ×1", ""} {
		if got := short(b.see(10*time.Second, a)); got != want {
			t.Errorf("sent %q, want %q", got, want)
		}
	}
}

// Muting a client does not suppress an outage that a policy change causes.
func TestMutedClientIsCutOff(t *testing.T) {
	b := newTestFolder()
	b.see(10*time.Second, sample("shop/cart", "shop/old", 22))
	b.Mute(b.List()[0].ID, b.now.Add(8*time.Hour))
	cut := func(change string) Alert {
		a := sample("shop/cart", "shop/redis", 6379)
		a.edge.Until = change
		return a
	}
	for _, st := range []struct {
		name string
		add  Alert
		want string
	}{
		{"more of the noise", sample("shop/cart", "shop/older", 22), ""},
		{"cut off by a change", cut("generation 7"), "denied shop/cart ×1"},
		{"and goes on", cut("generation 7"), ""},
		{"when the change is no longer the latest", cut(""), ""},
	} {
		b.forward(time.Minute)
		st.add.First, st.add.Last = b.now, b.now
		if got := short(b.see(10*time.Second, st.add)); got != st.want {
			t.Errorf("%s: sent %q, want %q", st.name, got, st.want)
		}
	}
	var open []string
	for _, a := range b.List() {
		if !a.Details.Muted.After(b.now) {
			open = append(open, a.Title)
		}
	}
	if len(open) != 1 || open[0] != "shop/cart → shop/redis TCP/6379: blocked" {
		t.Errorf("listed beside what is muted: %q", open)
	}
}
