package firewall

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset/rulesettest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kmod"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var testGateways = []netip.Addr{netip.MustParseAddr("10.77.0.1"), netip.MustParseAddr("fd77::1")}

// fallbackKernels maps the features that a kernel lacks to the hooks that its guards use.
var fallbackKernels = map[string]Detour{
	"persist,egress":        ToBridge,  // Ubuntu 22.04
	"persist,netdev,bridge": ToRouting, // Container-Optimized OS
}

// useHooks moves the workload's guard to the bridge or inet hooks. For the latter, it replaces bridging by routing.
func (w *testWorkload) useHooks(t *testing.T, d Detour) {
	if NoDetour.Supported() || !d.Supported() {
		t.Fatalf("netdev hooks supported: %v; fallback supported: %v", NoDetour.Supported(), d.Supported())
	}
	if err := kmod.LoadBridgeNetfilter(); err != nil {
		t.Fatal(err)
	}
	kerneltest.In(t, w.node.path, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1",
		"net.bridge.bridge-nf-call-iptables=1", "net.bridge.bridge-nf-call-ip6tables=1")
	kerneltest.In(t, w.path, "ip", "-6", "route", "add", "default", "via", "fd77::1")
	w.ifc.Detour, w.ifc.HostIndex = d, hostIndex(t, w.node, w.ifc.Host)
	if d == ToBridge {
		w.ifc.Gateways = testGateways
		return
	}
	kerneltest.In(t, w.node.path, "sh", "-ec", fmt.Sprintf(`ip link set %[1]s nomaster
		ip addr add 10.77.0.1/32 dev %[1]s; ip addr add fd77::1/128 dev %[1]s nodad
		ip route add %[2]s dev %[1]s; ip route add %[3]s dev %[1]s`, w.ifc.Host, w.v4, w.v6))
	kerneltest.In(t, w.path, "sh", "-ec", `ip route add 10.77.0.2/31 via 10.77.0.1; ip route add 10.77.0.4/30 via 10.77.0.1
		ip route add fd77::2/127 via fd77::1; ip route add fd77::4/126 via fd77::1`)
}

// serviceFor creates Service addresses for a backend. It returns them as a testWorkload that has only addresses.
func (n *testNode) serviceFor(t *testing.T, backend *testWorkload, postrouting string) *testWorkload {
	vip := &testWorkload{v4: netip.MustParseAddr("198.51.100.10"), v6: netip.MustParseAddr("2001:db8::10")}
	kerneltest.Load(t, n.path, fmt.Sprintf(`table inet proxy {
		chain pre { type nat hook prerouting priority -100; ip daddr %s dnat ip to %s; ip6 daddr %s dnat ip6 to %s; }
		chain post { type nat hook postrouting priority 100; %s; }
	}`, vip.v4, backend.v4, vip.v6, backend.v6, postrouting))
	return vip
}

// TestFallbackGuards checks that the guard alone enforces egress policy on each kind of hook.
func TestFallbackGuards(t *testing.T) {
	for without, detour := range fallbackKernels {
		t.Run(without, func(t *testing.T) {
			kernelWithout(t, without)
			node := newTestNode(t)
			w, allowed, denied := node.workload(t), node.workload(t), node.workload(t)
			for _, each := range []*testWorkload{w, allowed, denied} {
				each.useHooks(t, detour)
				each.serve(t, 80, 53)
			}
			w.apply(t, policy.Enforce, egress(allows(allowed)...))
			if err := w.ns.Check(); err != nil {
				t.Error(err)
			}
			allowed.apply(t, policy.Learn, policy.Sides{})
			got, traced := fates(t, w, allowed, probeTo(w, allowed, false, identity.TCP))
			if got != "pass, pass, pass, pass" || !strings.Contains(traced.Steps[AtClientGuard].Rule, "@egress4") {
				t.Errorf("trace: %s: %+v", got, traced)
			}
			w.stop(t)
			kerneltest.In(t, w.path, "nft", "flush", "ruleset")
			wantTraffic(t, "allowed", w, allowed, true)
			wantTraffic(t, "denied", w, denied, false)
			wantTraffic(t, "replies", denied, w, true)
		})
	}
}

func TestFallbackRepliesToMasqueradedClients(t *testing.T) {
	for without, detour := range fallbackKernels {
		t.Run(without, func(t *testing.T) {
			kernelWithout(t, without)
			node := newTestNode(t)
			client, server := node.workload(t), node.workload(t)
			client.useHooks(t, detour)
			server.useHooks(t, detour)
			server.serve(t, 80, 53)
			vip := node.serviceFor(t, server, "ct status dnat masquerade")
			server.apply(t, policy.Enforce, egress())
			for _, v6 := range []bool{false, true} {
				for _, p := range probes[:2] { // Services have no ICMP
					if !p.try(client, vip, v6, kerneltest.Patience(true)) {
						t.Fatalf("%s %s: no reply", familyName(v6), p.name)
					}
				}
			}
			host := &testWorkload{path: node.path, v4: testGateways[0], v6: testGateways[1]}
			host.serve(t, 80, 53)
			server.stop(t)
			kerneltest.In(t, server.path, "nft", "flush", "ruleset")
			wantTraffic(t, "requests to the node", server, host, false)
		})
	}
}

func TestFallbackLearnsNamesThroughService(t *testing.T) {
	for without, detour := range fallbackKernels {
		t.Run(without, func(t *testing.T) {
			kernelWithout(t, without)
			l := newDNSLab(t, true, policy.NameEntry{Name: "api.example.com", Protocol: identity.TCP, Port: 80, EndPort: 80})
			for _, each := range []*testWorkload{l.client, l.resolver, l.server} {
				each.useHooks(t, detour)
			}
			l.server.serve(t, 80, 0)
			l.resolver = l.node.serviceFor(t, l.resolver, "accept")
			l.sides.Egress.Entries = policy.ListOf(allows(l.resolver)...)
			l.zone.serve(func(name string, kind dnsmessage.Type) []dnsmessage.Resource {
				return []dnsmessage.Resource{recordA(name, 60, l.server.addr(kind == dnsmessage.TypeAAAA))}
			})
			l.apply(policy.Enforce)
			l.read()
			for v6, kind := range map[bool]dnsmessage.Type{false: dnsmessage.TypeA, true: dnsmessage.TypeAAAA} {
				c := l.dialDNS("udp", v6)
				defer c.Close()
				got := lookUp(t, c, "api.example.com", kind)
				if len(got) != 1 || !l.client.talks("tcp", netip.AddrPortFrom(got[0], 80), kerneltest.Patience(true)) {
					t.Fatalf("%s: resolved %v and cannot connect", familyName(v6), got)
				}
			}
		})
	}
}

// TestFallbackWithoutGuard checks an interface for which the kernel has no hook at all.
func TestFallbackWithoutGuard(t *testing.T) {
	kernelWithout(t, "egress")
	node := newTestNode(t)
	w, allowed, denied := node.workload(t), node.workload(t), node.workload(t)
	allowed.serve(t, 80, 53)
	denied.serve(t, 80, 53)
	w.unguarded()
	w.apply(t, policy.Enforce, egress(allows(allowed)...))
	wantTraffic(t, "allowed", w, allowed, true)
	wantTraffic(t, "denied", w, denied, false)
	allowed.unguarded()
	allowed.apply(t, policy.Learn, policy.Sides{})
	for _, c := range []struct {
		peer, local *testWorkload
		want        string
	}{
		{allowed, allowed, "pass, pass, pass, pass"},
		{allowed, nil, "pass, pass, not here, not here"},
		{denied, nil, "drop, not reached, not here, not here"},
	} {
		if got, _ := fates(t, w, c.local, probeTo(w, c.peer, false, identity.TCP)); got != c.want {
			t.Errorf("trace: got %s, want %s", got, c.want)
		}
	}
	if got := strings.Join(w.ns.Warnings(), "\n"); !strings.Contains(got, "no guard on this kernel") {
		t.Errorf("warnings: %s", got)
	}
	if err := w.ns.Check(); err != nil {
		t.Error(err)
	}
}

// TestFallbackLoadsEveryRuleset applies all golden specs on the fallback hooks, for containers and virtual machines.
func TestFallbackLoadsEveryRuleset(t *testing.T) {
	for without, detour := range fallbackKernels {
		t.Run(without, func(t *testing.T) {
			kernelWithout(t, without)
			w := newTestNode(t).workload(t)
			w.useHooks(t, detour)
			w.open(t)
			for _, w.ifc.Machine = range []bool{false, true} {
				for _, g := range rulesettest.Goldens {
					g.Spec.Interfaces = []Interface{w.ifc}
					_, err := w.ns.Apply(Compile(g.Spec))
					if err := errors.Join(err, w.ns.Check(), w.ns.standby.err); err != nil {
						t.Errorf("%s, machine %v: %v", g.Name, w.ifc.Machine, err)
					}
				}
			}
		})
	}
}

// TestFallbackFiltersLinkLocalFrames checks whether the bridge learns a forged MAC from an LLDP frame.
func TestFallbackFiltersLinkLocalFrames(t *testing.T) {
	kernelWithout(t, "egress")
	w := newTestNode(t).workload(t)
	w.useHooks(t, ToBridge)
	for i, mode := range []policy.Mode{policy.Learn, policy.Enforce} {
		spec := w.spec(mode, policy.Sides{})
		spec.Protected = &Protected{}
		if w.ns == nil {
			w.open(t)
		}
		if _, err := w.ns.Apply(Compile(spec)); err != nil {
			t.Fatal(err)
		}
		forged := net.HardwareAddr{2, 0, 0, 0, 0x77, byte(i)}
		testFrame(t, w.path, "eth0", slices.Concat([]byte{0x01, 0x80, 0xc2, 0, 0, 0x0e}, forged, []byte{0x88, 0xcc}, make([]byte, 46)))
		if !w.pings(testGateways[0], kerneltest.Patience(true)) { // the bridge has handled the frame by then
			t.Fatal("the bridge does not respond")
		}
		if learned := strings.Contains(kerneltest.In(t, w.node.path, "bridge", "fdb"), forged.String()); learned != (mode == policy.Learn) {
			t.Errorf("%v: the bridge learned the forged MAC: %v", mode, learned)
		}
	}
}
