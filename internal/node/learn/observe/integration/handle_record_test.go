package observe_test

import (
	"flag"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var update = flag.Bool("update", false, "rewrite the golden files")

const (
	web     = "10.88.0.2"
	ended   = "10.88.1.2" // of shop/db-0, which has ended
	outside = "198.51.100.7"

	webToCart = `{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: web, namespace: shop},
  spec: {podSelector: {matchLabels: {app: web}}, policyTypes: [Egress],
    egress: [{to: [{podSelector: {matchLabels: {app: cart}}}], ports: [{port: 80}]}]}}`
)

// egress returns a TCP connection of web-1 as its own rules report it.
func egress(server string, port uint16, edits ...func(*flow.Record)) flow.Record {
	r := flow.Record{Workload: "web-1", Event: flow.NewConnection, Direction: policy.Egress, Verdict: policy.Allow, Count: 1,
		Client: netip.MustParseAddr(web), Server: netip.MustParseAddr(server), Protocol: identity.TCP, Port: port}
	for _, edit := range edits {
		edit(&r)
	}
	return r
}

func dropped(r *flow.Record) {
	r.Event = flow.Denied
	r.Verdict = policy.Deny
}

func atCart(r *flow.Record) {
	r.Workload = "cart-1"
	r.Direction = policy.Ingress
}

func alerted(r *flow.Record) { r.Verdict = policy.Alert }
func usage(r *flow.Record)   { r.Event = flow.Usage }
func late(r *flow.Record)    { r.Late = true }
func repeat(r *flow.Record)  { r.Repeat = true }
func spoofed(r *flow.Record) { r.Event = flow.Spoof }
func raw(r *flow.Record)     { r.Event = flow.Raw }
func atGuard(r *flow.Record) { r.Sensor = flow.AtGuard }
func unsided(r *flow.Record) { r.Direction = 0 }

func from(client string) func(*flow.Record) {
	return func(r *flow.Record) { r.Client = netip.MustParseAddr(client) }
}

func udpFrom(port uint16) func(*flow.Record) {
	return func(r *flow.Record) {
		r.Protocol = identity.UDP
		r.ClientPort = port
	}
}

func (s *scene) handle(records ...flow.Record) {
	for _, r := range records {
		r.Time = s.now
		s.Observer.HandleRecord(r.Workload, r)
	}
}

// apply sets the mode of all services, and applies policies.
func (s *scene) apply(mode string, policies ...string) {
	s.t.Helper()
	for _, text := range policies {
		if _, err := s.Query.Apply(s.t.Context(), api.ApplyRequest{Files: []api.File{{Name: "policy.yaml", Data: text}}}); err != nil {
			s.t.Fatal(err)
		}
	}
	for _, service := range []string{"shop/web", "shop/cart"} {
		if _, err := s.Query.SetMode(s.t.Context(), api.ServiceMode{Service: service, Mode: mode}); err != nil {
			s.t.Fatal(err)
		}
	}
}

// TestHandleRecord compares everything that records lead to with a golden file. In each row, web has called cart on port 80
// in mode learn before it got the row's mode and policies.
func TestHandleRecord(t *testing.T) {
	type records = []flow.Record
	restricted := []string{webToCart}
	var out strings.Builder
	for _, tt := range []struct {
		name, mode string
		policies   []string
		records    records
	}{
		{"both ends of a new edge while learning", "learn", nil, records{egress(cart, 81), egress(cart, 81, atCart)}},
		{"a known edge", "alert", nil, records{egress(cart, 80)}},
		{"a new edge after learning", "alert", nil, records{egress(cart, 81), egress(outside, 443)}},
		{"an allowed edge", "enforce", restricted, records{egress(cart, 80), egress(cart, 80, atCart)}},
		{"a denial and its repeats", "enforce", restricted, records{egress(cart, 81, dropped), egress(cart, 81, dropped, repeat)}},
		{"a denial of a working edge", "enforce", []string{strings.ReplaceAll(webToCart, "80", "82")}, records{egress(cart, 80, dropped)}},
		{"mode alert lets it pass", "alert", restricted, records{egress(cart, 81, alerted), egress(cart, 81, atCart), egress(cart, 81, usage)}},
		{"mode learn lets it pass", "learn", restricted, records{egress(cart, 81)}},
		{"usage of a known and an unknown edge", "enforce", restricted, records{egress(cart, 80, usage), egress(cart, 81, usage)}},
		{"a late record counts once", "learn", nil, records{egress(cart, 81, late), egress(cart, 81, late)}},
		{"the reporting workload is the client", "learn", nil, records{egress(outside, 443, from(cart))}},
		{"an outside client", "learn", nil, records{egress(cart, 80, atCart, from(outside))}},
		{"no direction", "enforce", restricted, records{egress(cart, 81, dropped, unsided)}},
		{"frames at the guard", "enforce", restricted,
			records{egress(cart, 81, dropped, spoofed, atGuard, from(outside)), egress(cart, 81, dropped, raw, atGuard)}},
		{"a retry to an ended pod", "alert", nil, records{egress(ended, 5432)}},
		{"a dropped retry to an ended pod", "enforce", []string{strings.NewReplacer("cart", "db", "80", "5432").Replace(webToCart)},
			records{egress(ended, 5432, dropped)}},
		{"a denied call to an ended pod", "enforce", restricted, records{egress(ended, 5432, dropped)}},
		{"a reply from another port", "learn", nil,
			records{egress(cart, 69, udpFrom(40000)), egress(web, 40000, udpFrom(50000), from(cart), func(r *flow.Record) { r.Direction = policy.Ingress })}},
	} {
		s := newScene(t)
		s.Index.Upsert(identity.Workload{ID: "db", Namespace: "shop", Name: "db-0", Labels: identity.Labels{"app": "db"},
			Addrs: []netip.Addr{netip.MustParseAddr(ended)}, Source: identity.SourceGossip})
		s.Index.Withdraw("db", identity.SourceGossip)
		s.now = time.Now().Add(time.Minute) // the index has the real clock
		s.handle(egress(cart, 80), egress(cart, 80, atCart))
		s.apply(tt.mode, tt.policies...)
		s.Observer.ReviewNow()
		fmt.Fprintf(&out, "# %s\n", tt.name)
		s.trace(&out, tt.records)
	}
	const golden = "testdata/handle_record.golden"
	if *update {
		if err := os.WriteFile(golden, []byte(out.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(golden); err != nil || string(want) != out.String() {
		t.Errorf("the result differs from %s (%v); run the test with -update and review the diff", golden, err)
	}
}

// trace handles records and prints the calls of the hooks and the resulting state.
func (s *scene) trace(out *strings.Builder, records []flow.Record) {
	counted := func(o observe.Observation) {
		fmt.Fprintf(out, "counted  %s: %s by %q\n", o.Edge, o.Decision.Verdict, o.Decision.Rule)
	}
	report := func(c alert.Case, _ policy.Connection) {
		fmt.Fprintf(out, "case     %s: event %d, outcome %s, modes %s %s, new %t, known %t (%s), worked %t, answer %t %t, repeat %t\n",
			c.Sighting.Key, c.Record.Event, c.Outcome(), c.ClientMode, c.ServerMode, c.Sighting.New, c.Known, c.Baseline.Name,
			!c.Worked.IsZero(), c.Answer, c.Elsewhere, c.Repeat)
	}
	s.Observer.Connect(observe.Hooks{Cluster: s.Cluster, History: s.History, Counted: counted, Report: report})
	_, before := s.Observer.Flows(api.FlowQuery{}, nil)
	s.now = s.now.Add(time.Second)
	s.handle(records...)
	flows, _ := s.Observer.Flows(api.FlowQuery{}, &before)
	for _, f := range flows {
		fmt.Fprintf(out, "flow     %s → %s %s/%d: %s %s %q, rule %q, onDeny %q\n",
			f.Client, f.Server, f.Protocol, f.Port, f.Event, f.Verdict, f.Direction, f.Rule, f.OnDeny)
	}
	for _, e := range s.Observer.Graph.Edges() {
		_, known := s.Observer.Baseline.Knows(flow.Sighting{Key: e.Key})
		fmt.Fprintf(out, "edge     %s: allowed %d, would deny %d, denied %d, known %t\n", e.Key, e.Count(), e.WouldDeny(), e.Denied(), known)
	}
	denied, wouldDeny := s.Observer.Denials()
	fmt.Fprintf(out, "counters denied %d, would deny %d\n\n", denied, wouldDeny)
}
