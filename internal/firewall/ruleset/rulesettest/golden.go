// Package rulesettest has the specs that the tests of package ruleset compile and that those of package firewall load
// into the kernel.
package rulesettest

import (
	"net"
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Interface returns the interface of a workload whose host end has the given name. An empty name means no guard.
func Interface(host string) ruleset.Interface {
	return ruleset.Interface{
		Name:  "eth0",
		Host:  host,
		MAC:   net.HardwareAddr{2, 0, 0, 0, 0, 9},
		Addrs: []netip.Addr{netip.MustParseAddr("10.1.0.9"), netip.MustParseAddr("fd00:1::9")},
	}
}

// detoured returns an interface whose guard uses the hooks of d. Its host end has index 2, the first after lo in a new
// namespace.
func detoured(host string, d ruleset.Detour) ruleset.Interface {
	i := Interface(host)
	i.Detour = d
	i.HostIndex = 2
	return i
}

func machineInterface(host string) ruleset.Interface {
	i := Interface(host)
	i.Machine = true
	return i
}

// WithNames adds a permission by DNS name to a spec.
func WithNames(spec ruleset.Spec) ruleset.Spec {
	spec.Sides.Egress.Names = []policy.NameEntry{{Name: "api.example.com", Protocol: identity.TCP, Port: 443, EndPort: 443}}
	spec.Resolvers = []netip.Addr{netip.MustParseAddr("10.1.0.53"), netip.MustParseAddr("fd00:1::53")}
	spec.AnswersWatchdog = true
	return spec
}

// enforced returns the spec of an enforcing workload with one interface.
func enforced(sides policy.Sides, host string) ruleset.Spec {
	return ruleset.Spec{Mode: policy.Enforce, Sides: sides, Interfaces: []ruleset.Interface{Interface(host)}}
}

func ipv4Only(spec ruleset.Spec) ruleset.Spec {
	spec.Interfaces[0].Addrs = spec.Interfaces[0].Addrs[:1]
	return spec
}

// Goldens lists the specs that have golden files: one for the namespace's table and one for the guard.
var Goldens = []struct {
	Name string
	Spec ruleset.Spec
}{
	{"learn", ruleset.Spec{
		Mode:       policy.Learn,
		Protected:  &ruleset.Protected{},
		Sides:      sample.Shop(),
		Interfaces: []ruleset.Interface{Interface("host0")},
	}},
	{"learn-at-first", ruleset.Spec{
		Mode:       policy.Learn,
		Sides:      sample.Shop(),
		Interfaces: []ruleset.Interface{Interface("host0")},
		Hear:       true,
		IPv6Later:  true,
	}},
	{"alert", ruleset.Spec{Mode: policy.AlertMode, Sides: sample.Shop(), Interfaces: []ruleset.Interface{Interface("host0")}}},
	{"enforce", enforced(sample.Shop(), "host0")},
	{"enforce-unguarded", enforced(sample.Shop(), "")},
	{"enforce-open-ingress", enforced(sample.OpenIngress(sample.Shop()), "host0")},
	{"enforce-open-ingress-unguarded", enforced(sample.OpenIngress(sample.Shop()), "")},
	{"enforce-open-egress", enforced(sample.OpenEgress(sample.Shop()), "host0")},
	{"deny", enforced(sample.WithDenials(sample.Shop()), "host0")},
	{"deny-unguarded", enforced(sample.WithDenials(sample.Shop()), "")},
	{"deny-open", enforced(sample.WithDenials(policy.Sides{}), "host0")},
	{"deny-open-unguarded", enforced(sample.WithDenials(policy.Sides{}), "")},
	{"names", WithNames(enforced(sample.Shop(), "host0"))},
	{"names-deny-unguarded", WithNames(enforced(sample.WithDenials(sample.Shop()), ""))},
	{"names-learn", WithNames(ruleset.Spec{
		Mode:       policy.Learn,
		Sides:      sample.Shop(),
		Interfaces: []ruleset.Interface{Interface("host0")},
	})},
	{"reject", enforced(sample.Rejecting(sample.Shop()), "host0")},
	{"reject-unguarded", enforced(sample.Rejecting(sample.WithDenials(policy.Sides{})), "")},
	{"redirected", ruleset.Spec{
		Mode:       policy.Enforce,
		Sides:      sample.Shop(),
		Interfaces: []ruleset.Interface{Interface("host0")},
		Redirected: true,
	}},
	{"gateway", ruleset.Spec{
		Mode:       policy.Enforce,
		Sides:      sample.Rejecting(sample.Shop()),
		Interfaces: []ruleset.Interface{Interface("host0")},
		Boundary:   []int{77},
		Sources:    []netip.Prefix{netip.MustParsePrefix("198.51.100.0/24"), netip.MustParsePrefix("2001:db8::/32")},
		Shared:     []netip.Addr{netip.MustParseAddr("10.1.0.200")},
	}},
	{"learn-beside-enforce", ruleset.Spec{
		Mode:       policy.Learn,
		Interfaces: []ruleset.Interface{Interface("host0")},
		Protected: &ruleset.Protected{
			Addrs:      []netip.Addr{netip.MustParseAddr("10.1.0.8"), netip.MustParseAddr("fd00:1::8")},
			MACs:       []net.HardwareAddr{{2, 0, 0, 0, 0, 8}},
			Nodes:      []netip.Addr{netip.MustParseAddr("10.1.0.1")},
			Neighbours: []netip.Addr{netip.MustParseAddr("10.1.0.7")},
		},
	}},
	{"enforce-exact", ruleset.Spec{
		Mode:       policy.Enforce,
		Sides:      sample.ShopExact(),
		Interfaces: []ruleset.Interface{Interface("host0")},
		Resolvers:  []netip.Addr{netip.MustParseAddr("10.1.0.53")},
		Hear:       true,
	}},
	{"enforce-ipv4", ipv4Only(enforced(sample.Both(
		sample.Egress(sample.Entry("10.1.0.8", identity.TCP, 8000, 9000)),
		sample.Ingress(sample.Entry("fe80::1", identity.AnyProtocol, 0, 0)),
	), "host0"))},
	{"enforce-blocks", ipv4Only(enforced(sample.Egress(
		sample.Entry("0.0.0.0/0", identity.TCP, 443, 443),
		sample.Entry("10.0.0.0/23", identity.UDP, 5000, 6000),
		sample.Entry("10.0.2.0/24", identity.UDP, 5000, 6000),
		sample.Entry("10.2.0.0/15", identity.SCTP, 0, 65535),
		sample.Entry("::/0", identity.TCP, 443, 443),
		sample.Entry("2001:db8::/45", identity.UDP, 53, 53),
	), "host0"))},
	{"detour-bridge", ruleset.Spec{
		Mode:       policy.Enforce,
		Sides:      sample.Shop(),
		Interfaces: []ruleset.Interface{detoured("host0", ruleset.ToBridge)},
	}},
	{"machine", ruleset.Spec{
		Mode:       policy.Enforce,
		Sides:      sample.Shop(),
		Interfaces: []ruleset.Interface{machineInterface("host0")},
	}},
	{"deny-open-alert", ruleset.Spec{
		Mode:       policy.AlertMode,
		Sides:      sample.WithDenials(policy.Sides{}),
		Interfaces: []ruleset.Interface{Interface("host0")},
	}},
}
