package policy

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

func always(Direction) bool { return true }

// withBlocklist adds a group and a policy that denies it, at a random place in the order of evaluation.
func (d dice) withBlocklist(t *testing.T, s *Set) *Set {
	var cidrs []string
	for range 6 {
		cidrs = append(cidrs, d.block().CIDR, fmt.Sprintf("203.0.113.%d/32", d.IntN(4)))
	}
	cidrs = slices.DeleteFunc(cidrs, func(c string) bool { return netip.MustParsePrefix(c).Bits() < 16 })
	ports := d.pick("", "", ", ports: [{port: 80}, {protocol: UDP, port: 53, endPort: 8080}]")
	list, err := Parse("blocklist.yaml", fmt.Appendf(nil, `{apiVersion: bulkhead.dev/v1alpha1, kind: GlobalPolicy, metadata: {name: blocklist},
 spec: {namespaceSelector: {}, isolate: false, priority: %s,
  egress: [{action: Deny, to: [{addressGroup: blocked}]%s}], ingress: [{action: Deny, from: [{addressGroup: blocked}]%[2]s}]}}`,
		d.pick("1", "1000", "2000"), ports))
	if err == nil {
		s, err = s.With(append(list, Policy{Kind: KindAddressGroup, Name: "blocked", Spec: Spec{CIDRs: cidrs}})...)
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestSplitKeepsVerdicts compares the rules of a workload and its node together with the rules of the whole policy.
// Every group is large.
func TestSplitKeepsVerdicts(t *testing.T) {
	d := newDice(t)
	byNode, excepted := 0, 0
	for range 100 {
		s := d.withBlocklist(t, d.set(t))
		v := d.cluster()
		split := NewGroupSplit(1).Next(s, v)
		for _, w := range v.Workloads {
			if len(w.Addrs) == 0 || w.HostNetwork {
				continue
			}
			at := split.Place(v, w, always)
			whole := s.Entries(v, w)
			own := at.Set.Entries(v, w)
			if !slices.Equal(whole.Egress.DeniedBackends, own.Egress.DeniedBackends) {
				t.Fatalf("denied backends are %v, want %v", own.Egress.DeniedBackends, whole.Egress.DeniedBackends)
			}
			for range 100 {
				a := d.addr()
				protocol, port := d.question(a)
				for dir, sides := range map[Direction][2]Side{Egress: {whole.Egress, own.Egress}, Ingress: {whole.Ingress, own.Ingress}} {
					passes := allows(sides[1], a, protocol, port)
					inGroup := slices.ContainsFunc(at.Denials, func(x SharedDenial) bool { return x.Direction == dir && x.Group.Contains(a) })
					denied := slices.ContainsFunc(at.Denials, func(x SharedDenial) bool { return x.Direction == dir && x.Denies(a, protocol, port) })
					if want := allows(sides[0], a, protocol, port); (passes && !denied) != want && v.Owner(a) != w {
						t.Fatalf("%s %s %s/%d: own rules allow: %v, node denies: %v, want allowed: %v", dir, a, protocol, port, passes, denied, want)
					}
					if passes && denied {
						byNode++
					} else if passes && inGroup {
						excepted++
					}
				}
			}
		}
	}
	if byNode == 0 || excepted == 0 {
		t.Errorf("the node denied %d connections and passed %d to a group; want some of each", byNode, excepted)
	}
}

func blocklistWith(t *testing.T, earlier string, cidrs ...string) *Set {
	t.Helper()
	list, err := Parse("blocklist.yaml", fmt.Appendf(nil, `{apiVersion: bulkhead.dev/v1alpha1, kind: GlobalPolicy, metadata: {name: blocklist},
 spec: {namespaceSelector: {}, isolate: false, priority: 20, egress: [{action: Deny, to: [{addressGroup: blocked}]}]}}
---
{apiVersion: bulkhead.dev/v1alpha1, kind: GlobalPolicy, metadata: {name: earlier},
 spec: {namespaceSelector: {}, priority: 10, egress: [{to: [%s]}]}}`, earlier))
	if err != nil {
		t.Fatal(err)
	}
	s, err := NewSet(append(list, Policy{Kind: KindAddressGroup, Name: "blocked", Spec: Spec{CIDRs: cidrs}})...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func addPod(index *identity.Index, name, addr string) *identity.Workload {
	addrs := []netip.Addr{netip.MustParseAddr(addr)}
	index.Upsert(identity.Workload{ID: name, Namespace: "shop", Name: name, Addrs: addrs, Source: identity.SourceGossip})
	return index.View().Workload(name)
}

func TestSplitFollowsChanges(t *testing.T) {
	index := identity.NewIndex("n1")
	web := addPod(index, "web", "10.0.0.1")
	s := blocklistWith(t, "{sameNamespace: true}", "192.0.2.0/24", "198.51.100.0/24")
	split := NewGroupSplit(2).Next(s, index.View())
	first := split.Place(index.View(), web, always)

	s, err := s.With(Policy{Kind: KindAddressGroup, Name: "blocked", Spec: Spec{CIDRs: []string{"192.0.2.0/24", "203.0.113.0/24"}}})
	if err != nil {
		t.Fatal(err)
	}
	split = split.Next(s, index.View())
	second := split.Place(index.View(), web, always)
	if !second.Set.SameFor(first.Set, web) || second.Denials[0].Group.Version <= first.Denials[0].Group.Version {
		t.Error("a change of shared CIDRs must change the node's group and not the workload's policies")
	}

	db := addPod(index, "db", "192.0.2.7")
	third := split.Next(s, index.View()).Place(index.View(), web, always)
	own := third.Set.Entries(index.View(), web).Egress
	if third.Denials[0].Denies(db.Addrs[0], identity.TCP, 80) || !allows(own, db.Addrs[0], identity.TCP, 80) || third.Copies != 1 {
		t.Errorf("a new pod in a shared CIDR is not left to the workload's rules: %+v", third)
	}
}

// A group stays shared however many of its CIDRs get pods.
func TestSplitStartsOver(t *testing.T) {
	index := identity.NewIndex("n1")
	web := addPod(index, "web", "10.0.0.1")
	var cidrs []string
	for i := range 2 * maxExceptions {
		cidrs = append(cidrs, fmt.Sprintf("2001:db8::%x/128", i))
	}
	s := blocklistWith(t, "{sameNamespace: true}", cidrs...)
	first := NewGroupSplit(2).Next(s, index.View())
	split := first
	for i := range maxExceptions + 1 {
		addPod(index, fmt.Sprint("db", i), fmt.Sprintf("2001:db8::%x", i))
		split = split.Next(s, index.View())
	}
	if at := split.Place(index.View(), web, always); len(at.Denials) != 1 || at.Copies != maxExceptions+1 || !split.SplitAgain(first) {
		t.Errorf("%d denials and %d copies", len(at.Denials), at.Copies)
	}
}

func TestPlacementCopies(t *testing.T) {
	index := identity.NewIndex("n1")
	web := addPod(index, "web", "10.0.0.1")
	for _, tt := range []struct {
		name, earlier string
		nodeSees      bool
		copies        int
	}{
		{"shared", "{ipBlock: {cidr: 192.0.2.0/25}}", true, 0},
		{"the node cannot filter", "{ipBlock: {cidr: 192.0.2.0/25}}", false, 2},
		{"an earlier DNS name", "{dnsName: example.com}", true, 2},
		{"an Allow rule", "{addressGroup: blocked}", true, 2},
	} {
		split := NewGroupSplit(2).Next(blocklistWith(t, tt.earlier, "192.0.2.0/24", "198.51.100.0/24"), index.View())
		if got := split.Place(index.View(), web, func(Direction) bool { return tt.nodeSees }); got.Copies != tt.copies {
			t.Errorf("%s: %d copies, want %d", tt.name, got.Copies, tt.copies)
		}
	}
}
