package alerting_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// sentences returns the alerts that a daemon without a kernel sends until some time after now.
func sentences(d *node.Node, now *time.Time) (out []string) {
	for range 5 {
		*now = now.Add(time.Second)
		d.Alerts.Work()
	}
	for _, a := range d.Alerts.List.List() {
		out = append(out, string(a.Kind)+" "+a.Reason)
	}
	return out
}

// TestFormerOwnerOfAddress: who gets the address of a pod that was denied is not charged with that, neither with the packets
// nor with the counters that are read later.
func TestFormerOwnerOfAddress(t *testing.T) {
	now := time.Date(2026, 3, 2, 8, 0, 0, 0, time.UTC)
	d := nodetest.New(t, t.TempDir(), &now)
	d.Alerts.List.Now = func() time.Time { return now }
	if _, err := d.Query.SetMode(t.Context(), api.ServiceMode{Service: "*", Mode: "enforce"}); err != nil {
		t.Fatal(err)
	}
	addr := netip.MustParseAddr("10.88.0.9")
	pod := func(name string) identity.Workload {
		return identity.Workload{ID: name, Namespace: "shop", Name: name, Service: identity.Service{Namespace: "shop", Name: strings.TrimSuffix(name, "-1")},
			Addrs: []netip.Addr{addr}, Local: true, Source: identity.SourceCNI, Since: now}
	}
	d.Index.Upsert(pod("scanner-1"))
	now = now.Add(time.Minute)
	denied := flow.Record{Time: now, Workload: "cart-1", Event: flow.Denied, Direction: policy.Ingress, Client: addr, Server: netip.MustParseAddr("10.88.0.3"),
		Protocol: identity.TCP, Port: 22, Count: 1}
	now = now.Add(time.Second)
	d.Index.Withdraw("scanner-1", identity.SourceCNI)
	now = now.Add(time.Second)
	d.Index.Upsert(pod("honest-1"))
	d.Observer.HandleRecord("cart-1", denied)
	denied.Time, denied.Count, denied.Repeat = now.Add(5*time.Second), 19, true // counted since ten seconds ago
	d.Observer.HandleRecord("cart-1", denied)
	for _, text := range sentences(d, &now) {
		if strings.Contains(text, "honest") || !strings.Contains(text, "shop/scanner-1 tried shop/cart on TCP/22") {
			t.Error(text)
		}
	}
	if len(d.Alerts.List.List()) != 1 {
		t.Errorf("%d alerts, want 1", len(d.Alerts.List.List()))
	}
}

// TestBeaconSentence verifies the alert for a workload that calls an outside host every minute.
func TestBeaconSentence(t *testing.T) {
	now := time.Date(2026, 3, 2, 8, 0, 0, 0, time.UTC)
	d := nodetest.New(t, t.TempDir(), &now)
	d.Alerts.List.Now = func() time.Time { return now }
	web, update := netip.MustParseAddr("10.88.0.2"), netip.MustParseAddr("203.0.113.9")
	call := func(to netip.Addr) {
		d.Observer.HandleRecord("web-1", flow.Record{Time: now, Workload: "web-1", Event: flow.NewConnection, Direction: policy.Egress, Client: web, Server: to,
			Protocol: identity.TCP, Port: 443, Verdict: policy.Allow, Count: 1})
	}
	call(netip.MustParseAddr("198.51.100.7")) // while it learns
	if _, err := d.Query.SetMode(t.Context(), api.ServiceMode{Service: "*", Mode: "enforce"}); err != nil {
		t.Fatal(err)
	}
	for range 25 {
		now = now.Add(time.Minute)
		call(netip.MustParseAddr("198.51.100.7"))
		call(update)
		d.Alerts.Work()
	}
	want := []string{string(alert.Beaconing) + " shop/web-1 connects to 203.0.113.9 on TCP/443 about every 1m0s (25 times so far), which resembles command-and-control traffic; shop/web did not do this during learning",
		"new-edge shop/web-1 called 203.0.113.9 on TCP/443, which shop/web never did during learning; no policy denies it and it was let through"}
	if got := sentences(d, &now); strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
