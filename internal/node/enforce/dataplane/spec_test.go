package dataplane

import (
	"errors"
	"net/netip"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet/topology"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func addrList(list ...string) (out []netip.Addr) {
	for _, s := range list {
		out = append(out, netip.MustParseAddr(s))
	}
	return out
}

// runningPod returns the facts of an enforced workload with the interfaces eth0 (index 2) and net1 (index 3).
func runningPod(t *testing.T) *facts {
	index := testManager(t).index
	index.Upsert(identity.Workload{ID: "web", Namespace: "shop", Name: "web", Addrs: addrList("10.0.0.2", "10.1.0.2"), Source: identity.SourceCNI})
	return &facts{
		view: index.View(), me: index.View().Workload("web"), mode: policy.Enforce, wasRunning: true,
		layout: topology.Layout{External: []int{2, 3}},
		interfaces: []firewall.Interface{
			{Name: "eth0", Host: "veth0", Addrs: addrList("10.0.0.2")},
			{Name: "net1", Host: "veth1", Addrs: addrList("10.1.0.2")},
		},
	}
}

func TestSpec(t *testing.T) {
	type result struct {
		boundary   int // the number of its interfaces
		interfaces int
		foreign    bool
		ipv6Later  bool
	}
	gateway := policy.Grant{Sources: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}
	exempt := func(f *facts) { f.exempt = map[int]string{3: "net1"} }
	starting := func(f *facts) { f.wasRunning = false }
	for _, tt := range []struct {
		name   string
		change func(*facts)
		want   result
	}{
		{"ordinary", func(*facts) {}, result{0, 2, false, false}},
		{"tunnel", func(f *facts) { f.layout.Internal = true }, result{2, 2, true, false}},
		{"tunnel with a full hook", func(f *facts) { f.layout.Internal = true; f.hookFull = true }, result{0, 2, true, false}},
		{"granted sources", func(f *facts) { f.grant = gateway }, result{2, 2, true, false}},
		{"forwarding under enforcement", func(f *facts) { f.forwarding = true }, result{0, 2, true, false}},
		{"forwarding while learning", func(f *facts) { f.forwarding = true; f.mode = policy.Learn }, result{2, 2, true, false}},
		{"sender while alerting", func(f *facts) { f.sender = true; f.mode = policy.AlertMode }, result{2, 2, false, false}},
		{"guest", func(f *facts) { f.layout.Bypassed = []int{2} }, result{0, 2, true, false}},
		{"guest without a host end", func(f *facts) {
			f.layout.Internal = true
			f.interfaces[0] = firewall.Interface{Name: "eth0", Machine: true}
		}, result{0, 2, true, false}},
		{"floating address", func(f *facts) { f.layout.Addrs = addrList("10.0.0.200") }, result{0, 2, true, false}},
		{"link-local address", func(f *facts) { f.layout.Addrs = addrList("fe80::1") }, result{0, 2, false, false}},
		{"assigned address", func(f *facts) { f.layout.Addrs = addrList("10.0.0.2") }, result{0, 2, false, false}},
		{"exempt interface", exempt, result{1, 1, false, false}},
		{"exempt in quarantine", func(f *facts) { exempt(f); f.quarantined = true }, result{0, 2, false, false}},
		{"exempt with a full hook", func(f *facts) { exempt(f); f.hookFull = true }, result{0, 2, false, false}},
		{"exempt beside a guest", func(f *facts) { exempt(f); f.interfaces[0].Machine = true }, result{0, 2, false, false}},
		{"only the exempt interface is left", func(f *facts) { exempt(f); f.layout.External = []int{3} }, result{0, 2, false, false}},
		{"first rules", starting, result{0, 2, false, true}},
		{"second rules", func(f *facts) { starting(f); f.opened = true }, result{0, 2, false, false}},
		{"first rules with IPv6", func(f *facts) { starting(f); f.interfaces[1].Addrs = addrList("2001:db8::2") }, result{0, 2, false, false}},
	} {
		f := runningPod(t)
		tt.change(f)
		spec := f.spec()
		if got := (result{len(spec.Boundary), len(spec.Interfaces), f.expectsForeign(), spec.IPv6Later}); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, tt.want)
		}
		if !f.spec().Equal(spec) {
			t.Errorf("%s: the calculation modified the facts", tt.name)
		}
	}
}

func TestInterfacesMayUseOnlyOwnOtherAddresses(t *testing.T) {
	f := runningPod(t)
	f.interfaces[1].Addrs = addrList("10.1.0.2", "10.1.0.99")
	if got := f.spec().Interfaces[0].Others; !slices.Equal(got, addrList("10.1.0.2")) {
		t.Errorf("eth0 may also send from %v", got)
	}
}

func TestConstrain(t *testing.T) {
	egressTo := func(peers ...string) policy.Sides {
		var entries []policy.Entry
		for _, a := range addrList(peers...) {
			entries = append(entries, policy.Entry{Peer: identity.Single(a), Rule: "test"})
		}
		return policy.Sides{Egress: policy.Side{Isolated: true, Entries: policy.ListOf(entries...)}}
	}
	const a, b, c = "10.0.0.1", "10.0.0.2", "10.0.0.3"
	never := func(policy.Direction) bool { return false }
	for _, tt := range []struct {
		name    string
		limits  constraints
		want    policy.Sides
		reduced error
		defers  bool
	}{
		{"none", constraints{}, egressTo(b, c), nil, false},
		{"unknown peers, open so far", constraints{coverage: Partial}, policy.Sides{}, errDeferred, true},
		{"unknown peers, isolated", constraints{coverage: Partial, active: egressTo(a)}, egressTo(a, b, c), errDeferred, true},
		{"cached peers, open so far", constraints{coverage: Stale}, policy.Sides{}, errDeferred, true},
		{"cached peers, isolated", constraints{coverage: Stale, active: egressTo(a)}, egressTo(b, c), nil, false},
		{"unreadable policy", constraints{unreadable: "shop/web", only: never, active: egressTo(a)}, egressTo(a), errUnreadable, false},
		{"too many entries", constraints{limit: 1, overLimit: errLimit, active: egressTo(c)}, egressTo(c), errLimit, false},
	} {
		wanted := firewall.Spec{Mode: policy.Enforce, Sides: egressTo(b, c)}
		spec, reduced := tt.limits.constrain(wanted)
		if !spec.Sides.Equal(tt.want) || !errors.Is(reduced, tt.reduced) {
			t.Errorf("%s: got %v, %v; want %v, %v", tt.name, spec.Sides.Egress.Entries.Slice(), reduced, tt.want.Egress.Entries.Slice(), tt.reduced)
		}
		if open := !tt.want.Egress.Isolated; open != (spec.Mode == policy.Learn) {
			t.Errorf("%s: mode %s", tt.name, spec.Mode)
		}
		if got := tt.limits.defersEgress(wanted); got != tt.defers {
			t.Errorf("%s: egress is deferred: %v", tt.name, got)
		}
	}
}
