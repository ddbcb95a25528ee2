package state

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var cart = identity.Service{Namespace: "shop", Name: "cart"}

// Each step adds a source with a higher precedence.
func TestPrecedenceOfModes(t *testing.T) {
	index := identity.NewIndex("a")
	index.Upsert(identity.Workload{ID: "cart", Namespace: "shop", Name: "cart", Service: cart, Labels: identity.Labels{"app": "store"}})
	m := NewModes(Config{Default: policy.Learn, Namespaces: map[string]policy.Mode{"shop": policy.AlertMode}}, index)
	check := func(mode policy.Mode, source Source) {
		t.Helper()
		if got := m.Resolve(cart); got != (Resolved{mode, source}) {
			t.Errorf("got %+v, want mode %s from source %d", got, mode, source)
		}
	}
	check(policy.AlertMode, FromConfig)
	m = m.WithLabels("shop", map[string]policy.Mode{"": policy.Enforce, "store": policy.Learn})
	check(policy.Enforce, FromLabel)
	m = m.WithLabels("shop", map[string]policy.Mode{"": policy.Enforce, "cart": policy.Learn})
	check(policy.Learn, FromAnnotation)
	m = m.With(nil, policy.AlertMode)
	check(policy.AlertMode, FromAll)
	m = m.With([]identity.Service{{Namespace: "shop", Name: "store"}}, policy.Enforce)
	check(policy.Enforce, FromApplication)
	m = m.With([]identity.Service{cart}, policy.AlertMode)
	check(policy.AlertMode, FromService)
	m = m.Unset(nil)
	check(policy.Learn, FromAnnotation)
}

func TestQuarantineInEveryVerdict(t *testing.T) {
	index := identity.NewIndex("a")
	pod := func(name, node, addr string) identity.Peer {
		index.Upsert(identity.Workload{ID: name, Namespace: "shop", Name: name, Node: node, Service: identity.Service{Namespace: "shop", Name: name},
			Addrs: []netip.Addr{netip.MustParseAddr(addr)}})
		return index.View().Peer(netip.MustParseAddr(addr))
	}
	web, db := pod("web", "a", "10.0.0.1"), pod("db", "b", "10.0.1.1")
	none, err := NewPolicies(nil, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	quarantine, err := QuarantineSet("shop", "test")
	if err != nil {
		t.Fatal(err)
	}
	s := &State{Policies: none, Modes: NewModes(Config{Default: policy.Learn}, index), View: index.View(), Quarantines: Quarantines{"db": quarantine}}
	for name, row := range map[string]struct {
		state  *State
		client identity.Peer
		want   policy.Verdict
	}{
		"quarantined": {s, web, policy.Deny},
		"released":    {s.WithoutQuarantines(), web, policy.Allow},
		"its own node, which is not the one that evaluates": {s, identity.Peer{Kind: identity.Node}, policy.Allow},
	} {
		c := policy.Connection{Client: row.client, Server: db, Protocol: identity.TCP, Port: 80}
		w := row.state.World()
		got := []policy.Verdict{row.state.Decide(c).Verdict, row.state.DecideSide(c, policy.Ingress).Verdict, row.state.Outcome(c), w.Outcome(w.Judge(c), c)}
		if slices.ContainsFunc(got, func(v policy.Verdict) bool { return v != row.want }) {
			t.Errorf("%s: got %v, want %s", name, got, row.want)
		}
	}
}
