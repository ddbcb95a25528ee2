//go:build !race

package ruleset_test

import (
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset/rulesettest"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestNext checks that an incrementally compiled ruleset equals a fully compiled one, and has the same diff from its
// predecessor.
func TestNext(t *testing.T) {
	rnd := rand.New(rand.NewPCG(7, 8))
	texts := func(list []nft.Change) (out []string) {
		for _, c := range list {
			out = append(out, c.String())
		}
		return out
	}
	shared := 0
	var have *ruleset.Ruleset
	var spec ruleset.Spec
	for round := range 500 {
		next := rulesettest.RandomSpec(rnd, "host0")
		if round%10 != 0 { // usually change only some entries and one other field
			from := next
			next = spec
			list := []*policy.List{&next.Sides.Egress.Entries, &next.Sides.Ingress.Entries, &next.Sides.Egress.Denied, &next.Sides.Ingress.Denied}[rnd.IntN(4)]
			for e := range from.Sides.Egress.Entries.All() {
				*list = list.With(e.Peer.Addr(), e)
			}
			switch rnd.IntN(20) {
			case 0:
				next.Mode = from.Mode
			case 1:
				next.IPv6Later = !next.IPv6Later
			case 2:
				next.Resolvers = []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 0, byte(rnd.IntN(3))})}
			case 3:
				next.Interfaces = []ruleset.Interface{rulesettest.Interface("host1")}
			}
		}
		got, want := ruleset.Next(have, next), ruleset.Compile(next)
		if have != nil && &got.Tables[0].Chains[0] == &have.Tables[0].Chains[0] {
			shared++
		}
		for i, w := range want.Tables {
			if len(got.Tables) != len(want.Tables) || got.Tables[i].String() != w.String() {
				t.Fatalf("round %d: table %s (- compiled, + next):\n%s", round, w.Name, cmp.Diff(w.String(), got.Tables[i].String()))
			}
		}
		if diff := cmp.Diff(texts(ruleset.Diff(have, want)), texts(ruleset.Diff(have, got))); diff != "" {
			t.Fatalf("round %d: changes (- compiled, + next):\n%s", round, diff)
		}
		have, spec = got, next
	}
	if shared < 50 {
		t.Errorf("%d of 500 rulesets share their chains with the one before", shared)
	}
}

// TestSpecEqual checks that Equal compares every field.
func TestSpecEqual(t *testing.T) {
	full := ruleset.Spec{Interfaces: []ruleset.Interface{rulesettest.Interface("host0")}}
	for _, of := range []reflect.Value{reflect.ValueOf(&full).Elem(), reflect.ValueOf(&full.Interfaces[0]).Elem()} {
		for i := range of.NumField() {
			name, f := of.Type().Field(i).Name, of.Field(i)
			if !f.CanSet() {
				continue // unexported fields are derived during compilation
			}
			before := full
			before.Interfaces = slices.Clone(full.Interfaces)
			was := reflect.New(f.Type()).Elem()
			was.Set(f)
			switch f.Kind() {
			case reflect.Bool:
				f.SetBool(!f.Bool())
			case reflect.Uint8:
				f.SetUint(f.Uint() + 1)
			case reflect.Int:
				f.SetInt(f.Int() + 1)
			case reflect.String:
				f.SetString(f.String() + "x")
			case reflect.Pointer:
				f.Set(reflect.New(f.Type().Elem()))
			case reflect.Slice:
				f.Set(reflect.MakeSlice(f.Type(), f.Len()+1, f.Len()+1))
			default:
				other := ruleset.Spec{Sides: policy.Sides{Ingress: policy.Side{Isolated: true}}, Queries: ruleset.QueryFilter{LogOnly: true}}
				f.Set(reflect.ValueOf(other).FieldByName(name))
			}
			if full.Equal(before) {
				t.Errorf("%s.%s is another, and the specs are equal", of.Type().Name(), name)
			}
			f.Set(was)
			if !full.Equal(before) {
				t.Errorf("%s.%s is as it was, and the specs differ", of.Type().Name(), name)
			}
		}
	}
}

// TestEqualSpecs checks that the order of entries does not affect the ruleset.
func TestEqualSpecs(t *testing.T) {
	rnd := rand.New(rand.NewPCG(7, 8))
	for range 50 {
		spec := rulesettest.RandomSpec(rnd, "host0")
		other := spec
		for _, side := range []*policy.Side{&other.Sides.Egress, &other.Sides.Ingress} {
			e := side.Entries.Slice()
			rnd.Shuffle(len(e), func(i, j int) { e[i], e[j] = e[j], e[i] })
			side.Entries = policy.ListOf(e...)
		}
		a, b := ruleset.Compile(spec), ruleset.Compile(other)
		if changes := ruleset.Diff(a, b); len(changes) != 0 {
			t.Fatalf("%d changes, first %s", len(changes), changes[0])
		}
		if diff := cmp.Diff(a.String(), b.String(), cmpopts.EquateEmpty()); diff != "" {
			t.Fatal(diff)
		}
	}
}

func BenchmarkCompile10000(b *testing.B) {
	spec := rulesettest.LargeSpec(0)
	b.ReportAllocs()
	for b.Loop() {
		ruleset.Compile(spec)
	}
}

func BenchmarkCompileSmall(b *testing.B) {
	spec := ruleset.Spec{Mode: policy.Enforce, Sides: sample.Shop(), Interfaces: []ruleset.Interface{rulesettest.Interface("host0")}}
	b.ReportAllocs()
	for b.Loop() {
		ruleset.Compile(spec)
	}
}
