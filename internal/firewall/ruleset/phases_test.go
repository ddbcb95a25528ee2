package ruleset_test

import (
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestCombinedPhases(t *testing.T) {
	a := netip.MustParseAddr("192.0.2.1")
	b := netip.MustParseAddr("192.0.2.2")
	allow := func(ports []policy.Entry, peer netip.Addr) policy.Side {
		return policy.Side{Isolated: true, Entries: policy.ListOf(sample.Permit(ports, peer)...)}
	}
	deny := func(peer netip.Addr) policy.Side {
		return policy.Side{Denied: policy.ListOf(sample.Permit(sample.WebAndDNS, peer)...)}
	}
	compile := func(side policy.Side) *ruleset.Ruleset {
		return ruleset.Compile(ruleset.Spec{Mode: policy.Enforce, Sides: policy.Sides{Egress: side}})
	}
	for _, tt := range []struct {
		name          string
		before, after policy.Side
		combined      bool
	}{
		{"a peer is replaced", allow(sample.WebAndDNS, a), allow(sample.WebAndDNS, b), true},
		{"a peer moves to another set", allow(sample.WebAndDNS, a), allow(sample.AllPorts, a), false},
		{"an interval set gains a peer", allow(sample.WebAndDNS, a), allow(sample.PortRanges, b), false},
		{"a denied peer is replaced", deny(a), deny(b), false},
	} {
		phases, _ := ruleset.InPhases(ruleset.Diff(compile(tt.before), compile(tt.after)))
		if len(phases.More) == 0 || len(phases.Less) == 0 {
			t.Fatalf("%s: the change has only one phase", tt.name)
		}
		got := phases.Combined()
		complete := len(got.More)+len(got.Less) == len(phases.More)+len(phases.Less)
		if combined := len(got.More) == 0; combined != tt.combined || !complete {
			t.Errorf("%s: got %v", tt.name, got)
		}
	}
}
