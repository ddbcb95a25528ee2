package ruleset

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// changeRandomPeers gives some peers other permissions or denials in one direction.
func changeRandomPeers(rnd *rand.Rand, sides *policy.Sides, peers []netip.Addr) {
	choices := [][]policy.Entry{
		sample.WebAndDNS, sample.WebAndDNS, sample.WithHTTPS, sample.AllPorts, sample.PortRanges, sample.WithPing, nil,
	}
	side := []*policy.Side{&sides.Egress, &sides.Ingress}[rnd.IntN(2)]
	for range 1 + rnd.IntN(3) {
		a := peers[rnd.IntN(24)]
		switch rnd.IntN(12) {
		case 0:
			side.Denied = side.Denied.With(a, sample.Permit(sample.WebAndDNS[:1], a)...)
		case 1:
			side.Denied = policy.List{}
		default:
			side.Entries = side.Entries.With(a, sample.Permit(choices[rnd.IntN(len(choices))], a)...)
		}
	}
}

// The changes of each set, which share one comparison of the entries, must equal the difference of all its elements.
func TestChangesEqualDifferenceOfElements(t *testing.T) {
	rnd := rand.New(rand.NewPCG(testseed.Get(t), 54))
	peers := sample.Crowd(MinGroupSize + 32)
	usual := sample.Permit(sample.WebAndDNS, peers...)
	spec := Spec{Mode: policy.Enforce, Sides: sample.Both(sample.Egress(usual...), sample.Ingress(usual...))}
	found := TakeCensus(spec.filteredSides()).Groups()
	if len(found) == 0 {
		t.Fatal("the peers form no group")
	}
	for _, groups := range [][]PeerGroup{nil, found} {
		was := spec.filteredSides()
		var patterns []*nft.Set
		for _, g := range groups {
			patterns = append(patterns, GroupSides(was, groups).MembersSet(g))
		}
		for _, side := range was {
			for _, f := range Families {
				patterns = slices.Concat(patterns, f.AllowSets(side.Dir, side.Allowed), f.DenySets(side.Dir, DeniesPort, side.Denied))
			}
		}
		for step := range 60 {
			changeRandomPeers(rnd, &spec.Sides, peers)
			is := spec.filteredSides()
			GroupSides(is, groups)
			memo := map[any]any{}
			for _, set := range patterns {
				del, add := ChangesFor(set, was, is, memo)
				wantDel, wantAdd := nft.DiffElements(ElementsFor(set, was), ElementsFor(set, is))
				if !slices.Equal(del, wantDel) || !slices.Equal(add, wantAdd) {
					t.Fatalf("step %d, set %s: delete %q and add %q, want %q and %q", step, set.Name, del, add, wantDel, wantAdd)
				}
			}
			was = is
		}
	}
}

// A signer reuses the signature of its latest peer, which must not change any result.
func TestSignerEqualsNewSigner(t *testing.T) {
	rnd := rand.New(rand.NewPCG(testseed.Get(t), 55))
	peers := sample.Crowd(32)
	usual := sample.Permit(sample.WithPing, peers...)
	spec := Spec{Mode: policy.Enforce, Sides: sample.Both(sample.Egress(usual...), sample.Ingress(usual...))}
	for step := range 200 {
		changeRandomPeers(rnd, &spec.Sides, peers)
		sides := spec.filteredSides()
		reused := newSigner(sides)
		for _, a := range slices.SortedFunc(slices.Values(peers), netip.Addr.Compare) {
			fresh := newSigner(sides)
			if got, want := reused.of(a), fresh.of(a); !slices.Equal(got, want) {
				t.Fatalf("step %d, %s: signature %q, want %q", step, a, got, want)
			}
		}
	}
}
