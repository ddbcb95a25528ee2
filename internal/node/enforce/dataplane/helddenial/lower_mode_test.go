package helddenial

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/modeltest"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// alerting returns a state in which some services have mode alert.
func alerting(s *state.State, services ...identity.Service) *state.State {
	mode, modes := policy.AlertMode, map[identity.Service]*policy.Mode{}
	for _, service := range services {
		modes[service] = &mode
	}
	return s.With(s.Policies, s.Modes.Rewrite(modes))
}

func TestOnlyBothChangesLeaveDenialUnheld(t *testing.T) {
	_, web, before, after := moving(t)
	calls, warning := Unheld(before, alerting(after, web.Service))
	if want := "rules: shop/web → shop/db (everything);"; calls == nil || len(calls.Changes) != 1 || !strings.Contains(warning, want) {
		t.Errorf("got %+v and %q, want one call and %q", calls, warning, want)
	}
	for name, next := range map[string]*state.State{"the policies": after, "the mode": alerting(before, web.Service)} {
		if calls, warning := Unheld(before, next); calls != nil || warning != "" {
			t.Errorf("with only %s: got %+v and %q", name, calls, warning)
		}
	}
}

func TestUnheldCoversEveryVariantAndCountsTheRest(t *testing.T) {
	ix, web, before, _ := moving(t)
	const servers = maxNamed + 2
	for i := range 2 * servers { // only the second workload of each service is selected
		name := fmt.Sprint("db", i/2)
		ix.Upsert(identity.Workload{
			ID: fmt.Sprint(name, "-", i), Namespace: "shop", Name: fmt.Sprint(name, "-", i), Node: "n2", Source: identity.SourceGossip,
			Service: identity.Service{Namespace: "shop", Name: name}, Labels: identity.Labels{"app": name, "slot": fmt.Sprint("s", i%2)},
			Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 2, byte(2 + i)})},
		})
	}
	after := enforcing(ix.View(), modeltest.Set(t, `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: p, namespace: shop},
  spec: {podSelector: {matchLabels: {slot: s1}}}}`))

	calls, warning := Unheld(before.At(ix.View()), alerting(after, web.Service))
	if calls == nil || len(calls.Changes) != servers || !strings.Contains(warning, " and 2 more ") {
		t.Errorf("got %+v and %q, want %d calls, of which 2 are only counted", calls, warning, servers)
	}
}

// Under random changes of policies and modes, a denied call is listed if, and only if, it passes while an end that leaves mode
// enforce is ahead of the other.
func TestUnheldListsExactlyTheCallsThatCanPass(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 2))
	ix := identity.NewIndex("n1")
	for _, service := range modeltest.Services {
		ix.Upsert(modeltest.Workload(service))
	}
	view := ix.View()
	random := func() *state.State {
		var relaxed []identity.Service
		for _, w := range view.Workloads {
			if r.IntN(3) == 0 {
				relaxed = append(relaxed, w.Service)
			}
		}
		return alerting(enforcing(view, modeltest.Set(t, modeltest.Policies(r, time.Now())...)), relaxed...)
	}

	found := 0
	for range 100 {
		before, after := random(), random()
		calls, _ := Unheld(before, after)
		for _, me := range view.Workloads {
			for _, peer := range view.Workloads {
				for _, dir := range []policy.Direction{policy.Egress, policy.Ingress} {
					port := modeltest.Ports[r.IntN(len(modeltest.Ports))]
					passes := func(here, there *state.State) bool {
						return lets(here, me, dir, peer, port) && lets(there, peer, policy.Egress+policy.Ingress-dir, me, port)
					}
					want := me != peer && !after.Enforces(me) && !passes(before, before) && !passes(after, after) && passes(after, before)
					if got := lists(calls, me, dir, peer, port); got != want {
						t.Fatalf("%s of %s with %s on port %d: listed is %t, want %t; got %+v", dir, me.ID, peer.ID, port, got, want, calls)
					}
					if want {
						found++
					}
				}
			}
		}
	}
	if found == 0 {
		t.Error("no change moved a denial away from a lowered service")
	}
}

// lets reports whether one end passes a TCP call, by the evaluator.
func lets(s *state.State, w *identity.Workload, dir policy.Direction, other *identity.Workload, port uint16) bool {
	c := policy.Connection{Client: s.View.Peer(w.Addrs[0]), Server: s.View.Peer(other.Addrs[0]), Protocol: identity.TCP, Port: port}
	if dir == policy.Ingress {
		c.Client, c.Server = c.Server, c.Client
	}
	decision := s.Policies.Set.Evaluate(s.View, c)
	return !s.Enforces(w) || decision.Side(dir).Under(policy.Enforce) != policy.Deny
}

// lists reports whether an effect has a TCP port among the gains of one end.
func lists(e *api.Effect, w *identity.Workload, dir policy.Direction, other *identity.Workload, port uint16) bool {
	return e != nil && slices.ContainsFunc(e.Changes, func(c api.PermissionChange) bool {
		ports, inverted := strings.CutPrefix(c.Gains, "everything")
		named := slices.ContainsFunc(strings.Split(strings.TrimPrefix(ports, " but "), ", "), func(item string) bool {
			var first, last uint16
			n, _ := fmt.Sscanf(item, "TCP/%d-%d", &first, &last) // a single port has no second number
			return item == "TCP" || n > 0 && first <= port && port <= max(first, last)
		})
		return c.Service == w.Service.String() && c.Direction == dir.String() && c.Peer == other.Service.String() && named != inverted
	})
}
