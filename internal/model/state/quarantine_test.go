package state_test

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
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/modeltest"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The addresses around the quarantined workload, besides those of pods.
var (
	ownNode    = []netip.Addr{netip.MustParseAddr("10.9.0.1"), netip.MustParseAddr("192.0.2.1")}
	resolver   = netip.MustParseAddr("192.0.2.53")
	ownService = netip.MustParseAddr("10.96.0.9")
	outside    = netip.MustParseAddr("198.51.100.7")
)

const suspect = "shop/a"

// nodePolicies draws policies about the node, resolvers and lookups, which those of modeltest do not mention.
func nodePolicies(r *rand.Rand) []string {
	pick := func(of ...string) string { return of[r.IntN(len(of))] }
	rule := func(field string) string {
		return fmt.Sprintf("{action: %s, %s: [%s]%s}", pick("Allow", "Deny"), field,
			pick("{network: node}", "{network: node}", "{ipBlock: {cidr: 192.0.2.0/24}}"), pick("", ", ports: [{port: 80}]", ", ports: [{port: 53, endPort: 81}]"))
	}
	own := fmt.Sprintf("{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: node, namespace: shop}, "+
		"spec: {podSelector: {}, ingress: [%s], egress: [%s]%s%s%s}}\n", rule("from"), rule("to"),
		pick("", ", isolate: false"), pick("", ", allowNode: false"), pick("", ", lookups: {names: [api.pay.example]}"))
	admin := "{apiVersion: policy.networking.k8s.io/v1alpha2, kind: ClusterNetworkPolicy, metadata: {name: pods}, spec: " +
		"{tier: Admin, priority: 1, subject: {namespaces: {}}, egress: [{action: Deny, to: [{namespaces: {}}]}]}}\n"
	return []string{own, admin}[:r.IntN(3)]
}

// randomState returns a state in which the suspect is not quarantined.
func randomState(t *testing.T, r *rand.Rand) *state.State {
	ix := identity.NewIndex("n1")
	ix.SetNode(ownNode)
	ix.SetBuiltIns(r.IntN(2) == 0, r.IntN(4) > 0)
	ix.SetServices([]identity.KubeService{{
		Namespace: "shop", Name: "front", Selector: identity.Labels{"tier": "t0"}, Addrs: []netip.Addr{ownService},
		Ports: []identity.ServicePort{{Protocol: identity.TCP, Port: 80, Target: 80}},
	}})
	for _, service := range modeltest.Services {
		w := modeltest.Workload(service)
		w.Resolvers, w.ProbePorts = []netip.Addr{resolver}, []uint16{81}
		ix.Upsert(w)
	}

	none, err := state.NewPolicies(nil, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	s := &state.State{Policies: none, Modes: state.NewModes(state.Config{Default: policy.Mode(r.IntN(3))}, ix), View: ix.View()}
	return s.WithSet(modeltest.Set(t, slices.Concat(modeltest.Policies(r, time.Now()), nodePolicies(r))...))
}

// passes reports whether a compiled side allows a peer.
func passes(side policy.Side, a netip.Addr, protocol identity.Protocol, port uint16) bool {
	covers := func(e policy.Entry) bool { return e.Peer.Contains(a) && e.Covers(protocol, port) }
	return (!side.Isolated || slices.ContainsFunc(side.Entries.Slice(), covers)) && !slices.ContainsFunc(side.Denied.Slice(), covers)
}

// TestQuarantineOnlySubtracts verifies, for the evaluator and for the compiled rules, that a quarantine leaves exactly
// the calls of the node that the policies allow.
func TestQuarantineOnlySubtracts(t *testing.T) {
	set, err := state.QuarantineSet("shop", "a test")
	if err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(80) {
		before := randomState(t, rand.New(rand.NewPCG(seed, 0)))
		during := *before
		during.Quarantines = state.Quarantines{suspect: set}
		view, w := before.View, before.View.Workload(suspect)
		me := resolve.PodPeer(w)
		had, has := before.Policies.Set.Entries(view, w), during.Confine(w, during.SetOf(suspect).Entries(view, w))

		check := func(a netip.Addr, protocol identity.Protocol, port uint16) {
			fail := func(format string, args ...any) {
				t.Fatalf("seed %d, peer %v, %s/%d: %s", seed, a, protocol, port, fmt.Sprintf(format, args...))
			}
			out := policy.Connection{Client: me, Server: view.Peer(a), Protocol: protocol, Port: port}
			if during.Outcome(out) != policy.Deny || during.DecideSide(out, policy.Egress).Verdict != policy.Deny {
				fail("the evaluator allows egress: %s", during.Decide(out).Egress.Reason)
			}
			if passes(has.Egress, a, protocol, port) {
				fail("the rules allow egress")
			}

			in := policy.Connection{Client: view.Peer(a), Server: me, Protocol: protocol, Port: port}
			isNode := slices.Contains(ownNode, a)
			want := isNode && before.Decide(in).Verdict == policy.Allow
			got := []policy.Verdict{during.Outcome(in), during.DecideSide(in, policy.Ingress).Verdict, during.BriefWorld().Judge(in).Verdict}
			if a == ownNode[1] {
				got = got[:2] // a world takes the first address of a node
			}
			if slices.ContainsFunc(got, func(v policy.Verdict) bool { return (v == policy.Allow) != want }) {
				fail("the evaluator gives ingress %v, want allowed: %t", got, want)
			}
			if want := isNode && passes(had.Ingress, a, protocol, port); passes(has.Ingress, a, protocol, port) != want {
				fail("the rules for ingress are %v, want allowed: %t", has.Ingress.Entries, want)
			}
		}
		peers := append([]netip.Addr{resolver, ownService, outside}, ownNode...)
		for _, service := range modeltest.Services[1:] {
			peers = append(peers, modeltest.Workload(service).Addrs...)
		}
		for _, a := range peers {
			for _, port := range append([]uint16{22, identity.DNSPort}, modeltest.Ports...) {
				check(a, identity.TCP, port)
				check(a, identity.UDP, port)
			}
		}

		for _, name := range []string{"api.pay.example", "data.other.example", "db.shop.svc.cluster.local"} {
			x, _, err := during.ExplainLookup(directory.WordsOf(view), []identity.Peer{me}, api.ExplainRequest{Server: name})
			if err != nil || x.Verdict != api.VerdictDeny || x.Remedy != "" || !strings.Contains(x.Egress.Reason, "a test") {
				t.Fatalf("seed %d, lookup of %s: got %+v, %v; want a denial by the quarantine", seed, name, x, err)
			}
			if got := during.ConfinedLookups(w).Verdict(name); (got == policy.Allow) != policy.IsInternalName(name) {
				t.Fatalf("seed %d: the filter gives %s the verdict %s, want only internal names", seed, name, got)
			}
		}
	}
}
