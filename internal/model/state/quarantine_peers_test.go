package state_test

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/modeltest"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func orderFor(kind, name string) state.QuarantineOrder {
	return state.QuarantineOrder{QuarantineTarget: state.QuarantineTarget{Kind: kind, Namespace: "shop", Name: name}}
}

func inQuarantine(s *state.State, services ...string) *state.State {
	var orders []state.QuarantineOrder
	for _, name := range services {
		orders = append(orders, orderFor(api.QuarantineOfService, name))
	}
	next := *s
	next.Ordered = next.Ordered.Next(orders)
	return &next
}

// TestPeersRefuseAQuarantine verifies, for the evaluator and for the compiled rules, that a peer in mode enforce loses exactly
// its calls from and to the quarantined workload.
func TestPeersRefuseAQuarantine(t *testing.T) {
	for seed := range uint64(40) {
		before := randomState(t, rand.New(rand.NewPCG(seed, 0)))
		during, view := inQuarantine(before, "a"), before.View
		for _, service := range modeltest.Services[1:] {
			me := view.Workload(service)
			had := before.Policies.Set.Entries(view, me)
			for dir, side := range map[policy.Direction]policy.Side{policy.Egress: had.Egress, policy.Ingress: had.Ingress} {
				has := during.Refusals().Deny(view, me, dir, side)
				if again := during.Refusals().Deny(view, me, dir, has); !again.Equal(has) {
					t.Fatalf("seed %d, %s of %s: a second call has changed the side", seed, dir, service)
				}
				for _, other := range slices.DeleteFunc(slices.Clone(view.Workloads), func(w *identity.Workload) bool { return w == me }) {
					for _, port := range modeltest.Ports {
						c := policy.Connection{Client: resolve.PodPeer(me), Server: resolve.PodPeer(other), Protocol: identity.TCP, Port: port}
						if dir == policy.Ingress {
							c.Client, c.Server = c.Server, c.Client
						}
						isFree, addr := other.ID != suspect, other.Addrs[0]
						if want := isFree && passes(side, addr, identity.TCP, port); passes(has, addr, identity.TCP, port) != want {
							t.Fatalf("seed %d, %s of %s for %s:%d: want the rules to allow it: %t", seed, dir, service, other.ID, port, want)
						}
						want := (isFree || !before.Enforces(me)) && before.DecideSide(c, dir).Verdict == policy.Allow
						if got := during.DecideSide(c, dir); (got.Verdict == policy.Allow) != want {
							t.Fatalf("seed %d, %s of %s for %s:%d: got %+v, want allowed: %t", seed, dir, service, other.ID, port, got, want)
						}
					}
				}
			}
		}
	}
}

// The Service has the backends shop/a and shop/c.
func TestServiceAvoidsQuarantinedBackends(t *testing.T) {
	s := randomState(t, rand.New(rand.NewPCG(1, 0)))
	client, key := s.View.Workload("shop/b"), identity.VIPKey{Addr: ownService, Protocol: identity.TCP, Port: 80}
	mayCall := func(r *state.Refusals) bool {
		return passes(r.Deny(s.View, client, policy.Egress, policy.Side{}), ownService, identity.TCP, 80)
	}

	one := inQuarantine(s, "a").Refusals()
	want := []policy.DeniedBackend{{Service: key, Backend: netip.AddrPortFrom(s.View.Workload(suspect).Addrs[0], 80)}}
	if !slices.Equal(one.Backends(), want) || !mayCall(one) {
		t.Errorf("one backend: got %v, want %v and an allowed Service", one.Backends(), want)
	}
	if all := inQuarantine(s, "a", "c").Refusals(); len(all.Backends()) > 0 || mayCall(all) {
		t.Errorf("all backends: got %v, want none and a denied Service", all.Backends())
	}
	if s.Refusals() != nil {
		t.Error("got refusals without a quarantine")
	}
}

func TestFrontOf(t *testing.T) {
	pod := func(name, service string) *identity.Workload {
		return &identity.Workload{Namespace: "shop", Name: name, Service: identity.Service{Namespace: "shop", Name: service}}
	}
	backends := []*identity.Workload{pod("api-1", "api"), pod("api-2", "api"), pod("canary-1", "canary"), pod("api-3", "api")}
	backends[3].Unready = true
	ofPod, ofService := orderFor(api.QuarantineOfWorkload, "api-1"), orderFor(api.QuarantineOfService, "api")
	const detach = "kubectl label pod -n shop api-1 app-"

	for _, tt := range []struct {
		edit            func(*identity.KubeService)
		orders          []state.QuarantineOrder
		quarantined     int // 0: the Service is not listed
		problem, detach string
	}{
		{nil, []state.QuarantineOrder{ofPod}, 1, "", detach},
		{nil, []state.QuarantineOrder{ofService}, 2, "", ""},
		{nil, []state.QuarantineOrder{ofService, orderFor(api.QuarantineOfService, "canary")}, 0, "", ""},
		{nil, []state.QuarantineOrder{orderFor(api.QuarantineOfWorkload, "api-3")}, 0, "", ""},
		{func(s *identity.KubeService) { s.Affinity = true }, []state.QuarantineOrder{ofPod}, 1, "sessionAffinity", detach},
		{func(s *identity.KubeService) { s.Addrs = nil }, []state.QuarantineOrder{ofPod}, 1, "headless", detach},
		{func(s *identity.KubeService) { s.Ports[0].NodePort = 30080 }, []state.QuarantineOrder{ofPod}, 1, "outside clients", detach},
		{func(s *identity.KubeService) { s.Ports[0].Protocol = identity.UDP }, []state.QuarantineOrder{ofPod}, 1, "UDP", detach},
	} {
		ks := &identity.KubeService{
			Namespace: "shop", Name: "api", Selector: identity.Labels{"tier": "back", "app": "api"}, Addrs: []netip.Addr{ownService},
			Ports: []identity.ServicePort{{Protocol: identity.TCP, Port: 80}},
		}
		if tt.edit != nil {
			tt.edit(ks)
		}
		got, listed := state.FrontOf(ks, backends, tt.orders, nil)
		hasProblem := strings.Contains(got.Problem, tt.problem) && (got.Problem == "") == (tt.problem == "")
		if listed != (tt.quarantined > 0) || listed && (got.Backends != 3 || got.Quarantined != tt.quarantined || got.Detach != tt.detach || !hasProblem) {
			t.Errorf("%+v: got %+v, listed: %t", tt, got, listed)
		}
	}
}
