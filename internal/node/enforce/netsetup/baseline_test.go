package netsetup

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/watch"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
)

func nft(tables ...string) firewall.Event {
	return firewall.Event{Kind: firewall.EventNftables, Tables: strings.Join(tables, "\n")}
}

func link(name string) firewall.Event {
	return firewall.Event{Kind: firewall.EventLink, Detail: watch.Detail{Action: watch.LinkAdded, Link: name}}
}

func address(prefix string) firewall.Event {
	d := watch.Detail{Action: watch.AddressAdded, Prefix: netip.MustParsePrefix(prefix), Link: "tun0"}
	return firewall.Event{Kind: firewall.EventAddress, Detail: d}
}

// The expected signatures are those that v0.4.0 stores.
func TestSignaturesKeepTheirBytes(t *testing.T) {
	route := netip.MustParsePrefix("2001:db8::/32")
	for want, d := range map[string]watch.Detail{
		"interface tun* (tun) was added":                                       {Action: watch.LinkAdded, Link: "tun0 (tun)"},
		"interface tun* (tun) is gone: deleted, or moved to another namespace": {Action: watch.LinkGone, Link: "tun0 (tun)"},
		"interface eth* was renamed to uplink":                                 {Action: watch.LinkRenamed, Link: "eth0", To: "uplink"},
		"interface eth* was made a port of br*":                                {Action: watch.LinkEnslaved, Link: "eth0", To: "br0"},
		"an XDP program was put on interface eth*":                             {Action: watch.XDPAttached, Link: "eth0"},
		"address * was added to interface lo":                                  {Action: watch.AddressAdded, Prefix: route, Link: "lo"},
		"a route to * was added":                                               {Action: watch.RouteAdded, Prefix: route},
		"a rule of routing was added (priority *, table *)":                    {Action: watch.RuleAdded, Number: 100, Table: 7},
		"a filter of traffic control (u*) was added to interface eth*":         {Action: watch.FilterAdded, Name: "u32", Link: "eth0"},
		"the qdisc tbf was added to interface eth*":                            {Action: watch.QdiscAdded, Name: "tbf", Link: "eth0"},
		"a BPF program (tcx egress, number *) was put on interface lo":         {Action: watch.BPFAttached, Name: "tcx egress", Link: "lo"},
		"the MAC address of interface eth* was changed from * to *": {
			Action: watch.MACChanged, Link: "eth0", From: "02:00:00:00:00:01", To: "02:00:00:00:00:02"},
		"a default route via * on interface eth* (table *) was added": {
			Action: watch.RouteAdded, Prefix: netip.MustParsePrefix("0.0.0.0/0"), Via: netip.MustParseAddr("192.0.2.1"), Link: "eth0", Table: 7},
		"sysctl net.ipv*conf.all.forwarding was changed from * to *": {
			Action: watch.SysctlChanged, Name: "net.ipv4.conf.all.forwarding", From: "0", To: "1"},
	} {
		if got := signatures(firewall.Event{What: "reworded", Detail: d}); len(got) != 1 || got[0] != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestCheck(t *testing.T) {
	start := time.Date(2026, 3, 2, 8, 0, 0, 0, time.UTC)
	b := New(env.Env{Now: time.Now})
	b.PodAdded("old-0", identity.Service{Namespace: "shop", Name: "old"}, true)
	for _, step := range []struct {
		name, pod string
		learning  bool
		age       time.Duration
		event     firewall.Event
		want      Result
	}{
		{"an init container in learn mode", "web-1", true, 0, nft("ip nat"), Usual},
		{"the next pod under enforcement", "web-2", false, time.Minute, nft("ip nat"), Usual},
		{"the same change long after the start", "web-2", false, time.Hour, nft("ip nat"), Deviation},
		{"another table in the same transaction", "web-2", false, 0, nft("ip nat", "ip raw"), Deviation},
		{"another service", "api-1", false, 0, nft("ip nat"), Deviation},
		{"a flush", "web-1", true, 0, firewall.Event{Kind: firewall.EventNftables, Tables: "ip nat", Flushed: true}, Deviation},
		{"a table of Bulkhead", "web-1", true, 0, nft("ip nat", "inet bulkhead-tripwire"), Deviation},
		{"a running pod in learn mode", "ci-1", true, time.Hour, link("veth1a2b3c4 (veth)"), Learned},
		{"another generated name", "ci-2", false, 0, link("vethfedcbad (veth)"), Usual},
		{"another kind of interface", "ci-2", false, time.Hour, link("tun0 (tun)"), Deviation},
		{"an address", "ci-1", true, 0, address("2001:db8::a/64"), Usual},
		{"another address", "ci-2", false, 0, address("192.0.2.7/24"), Usual},
		{"the first start after adoption", "old-1", false, 0, nft("ip nat"), Usual},
		{"the second start after adoption", "old-2", false, 0, nft("ip raw"), Deviation},
	} {
		name, _, _ := strings.Cut(step.pod, "-")
		pod := Pod{ID: step.pod, Service: identity.Service{Namespace: "shop", Name: name}, Started: start, Learning: step.learning}
		b.PodAdded(pod.ID, pod.Service, false)
		step.event.Time = start.Add(step.age)
		if got, unknown := b.Check(pod, step.event); got != step.want {
			t.Errorf("%s: result %d with %q, want %d", step.name, got, unknown, step.want)
		}
	}
}

func TestLimits(t *testing.T) {
	b := New(env.Env{Now: time.Now})
	pod := Pod{Service: identity.Service{Namespace: "shop", Name: "web"}, Learning: true}
	for i := range maxSetupChanges + 1 {
		if got, _ := b.Check(pod, nft(fmt.Sprint("ip t", i))); (got == Deviation) != (i == maxSetupChanges) {
			t.Fatalf("change %d: result %d", i, got)
		}
	}
	for i := range maxSetupServices {
		b.PodAdded("job", identity.Service{Namespace: "ci", Name: fmt.Sprint("job", i)}, false)
	}
	pod.Learning = false
	if got, _ := b.Check(pod, nft("ip t0")); got != Usual || len(b.profiles) != maxSetupServices {
		t.Errorf("result %d with %d services; want the learned service to outlast the jobs", got, len(b.profiles))
	}
}

// TestFirstPodsTeach verifies which changes are learned from services that were never in mode learn.
func TestFirstPodsTeach(t *testing.T) {
	b := New(env.Env{Now: time.Now})
	b.Connect(Hooks{
		IsNew:         func(s identity.Service) bool { return s.Name != "old" },
		TeachesItself: func(s identity.Service) bool { return s.Name != "strict" },
	})
	for _, step := range []struct {
		name, pod, table string
		age              time.Duration
		want             Result
	}{
		{"an unknown change under enforcement", "strict-1", "ip nat", 0, Deviation},
		{"the first pod in mode alert", "web-1", "ip nat", 0, Usual},
		{"the same pod much later", "web-1", "ip raw", time.Hour, Deviation},
		{"the second pod", "web-2", "ip raw", 0, Deviation},
		{"the change of one other service under enforcement", "strict-1", "ip nat", 0, Deviation},
		{"the first pod of a second service in mode alert", "cart-1", "ip nat", 0, Usual},
		{"the change of two other services under enforcement", "strict-1", "ip nat", 0, Usual},
		{"an old service on a new node", "old-1", "ip nat", 0, Deviation},
	} {
		name, _, _ := strings.Cut(step.pod, "-")
		pod, event := Pod{ID: step.pod, Service: identity.Service{Namespace: "shop", Name: name}}, nft(step.table)
		b.PodAdded(pod.ID, pod.Service, false)
		event.Time = pod.Started.Add(step.age)
		if got, _ := b.Check(pod, event); got != step.want {
			t.Errorf("%s: result %d, want %d", step.name, got, step.want)
		}
	}
}

func TestStartUnderSwitchIsNotLearned(t *testing.T) {
	b := New(env.Env{Now: time.Now})
	pod := Pod{ID: "web-1", Service: identity.Service{Namespace: "shop", Name: "web"}, Started: time.Now(), UnderSwitch: true}
	e := link("tun0")
	e.Time = pod.Started
	if got, _ := b.Check(pod, e); got != Usual {
		t.Errorf("under the switch: got %v", got)
	}
	pod.ID, pod.UnderSwitch = "web-2", false
	if got, _ := b.Check(pod, e); got != Deviation {
		t.Errorf("after the switch: got %v", got)
	}
}
