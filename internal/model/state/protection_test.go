package state

import (
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestProtection(t *testing.T) {
	list, err := policy.Parse("db.yaml", []byte("apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: db, namespace: shop}\n"+
		"spec: {podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress]}"))
	if err != nil {
		t.Fatal(err)
	}
	policies, err := NewPolicies(map[PolicyRef]Policy{PolicyRefOf(&list[0]): {Policy: list[0]}}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	current := Digest{}.Of(policies.Set, &identity.Workload{Namespace: "shop", Labels: identity.Labels{"app": "db"}})
	has := func(r Rules) *Report { return &Report{Workloads: map[string]Rules{"shop/pod": r}} }
	for name, row := range map[string]struct {
		app     string
		node    identity.Labels
		report  *Report
		status  string
		verdict policy.Verdict
	}{
		"confirmed":      {"db", nil, has(Rules{Mode: policy.Enforce, Policies: current}), api.ProtectionEnforced, policy.Deny},
		"not selected":   {"web", nil, has(Rules{Mode: policy.Enforce}), api.ProtectionOpen, policy.Allow},
		"quarantined":    {"web", nil, has(Rules{Mode: policy.Enforce, Quarantine: "test"}), api.ProtectionEnforced, policy.Deny},
		"earlier mode":   {"db", nil, has(Rules{Mode: policy.Learn, Policies: current}), api.ProtectionUnconfirmed, policy.Deny},
		"earlier policy": {"db", nil, has(Rules{Mode: policy.Enforce, Policies: 1}), api.ProtectionUnconfirmed, policy.Deny},
		"failed":         {"db", nil, has(Rules{Mode: policy.Enforce, Policies: current, Problem: "x"}), api.ProtectionUnconfirmed, policy.Deny},
		"frozen":         {"db", nil, &Report{Missing: "it is down"}, api.ProtectionUnconfirmed, policy.Deny},
		"starting":       {"db", nil, &Report{Starting: true}, api.ProtectionUnconfirmed, policy.Deny},
		"not attached":   {"db", nil, &Report{}, api.ProtectionNone, policy.Allow},
		"Windows":        {"db", identity.Labels{"kubernetes.io/os": "windows"}, nil, api.ProtectionNone, policy.Allow},
		"Fargate":        {"db", identity.Labels{"eks.amazonaws.com/compute-type": "fargate"}, nil, api.ProtectionNone, policy.Allow},
	} {
		index, addr, reports := identity.NewIndex("a"), netip.MustParseAddr("10.0.1.1"), map[string]Report{}
		index.SetNodeInfo("b", &identity.NodeInfo{Labels: row.node})
		index.Upsert(identity.Workload{ID: "pod", Namespace: "shop", Name: "pod", Node: "b", Service: cart, Source: identity.SourceKube,
			Labels: identity.Labels{"app": row.app}, Addrs: []netip.Addr{addr}})
		if row.report != nil {
			reports["b"] = *row.report
		}
		view := index.View()
		table := NewTable(&State{Policies: policies, Modes: NewModes(Config{Default: policy.Enforce}, index), View: view}, reports)
		verdict := table.State.Outcome(policy.Connection{Client: view.Peer(netip.MustParseAddr("203.0.113.1")), Server: view.Peer(addr), Protocol: identity.TCP, Port: 80})
		if got := table.Services()[cart]; got.Status != row.status || verdict != row.verdict {
			t.Errorf("%s: %+v and %s, want %s and %s", name, got, verdict, row.status, row.verdict)
		}
	}
}

func TestLocalTableAgrees(t *testing.T) {
	policies, err := NewPolicies(nil, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	index := identity.NewIndex("a")
	for i, name := range []string{"attached", "unattached", "starting"} {
		index.Upsert(identity.Workload{ID: name, Namespace: "shop", Name: name, Node: "a", Source: identity.SourceKube,
			Unready: name == "starting", Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)})}})
	}
	s := &State{Policies: policies, Modes: NewModes(Config{}, index), View: index.View()}
	report := Report{Workloads: map[string]Rules{"shop/attached": {}}}
	whole := NewTable(s, map[string]Report{"a": report})
	local := NewLocalTable(s, report)
	for _, w := range s.View.Workloads {
		if local.Of(w).Status != whole.Of(w).Status || local.Counts(w) != (w.Name != "starting") {
			t.Errorf("%s: %+v, counted: %v; want %+v", w.Name, local.Of(w), local.Counts(w), whole.Of(w))
		}
	}
}
