package state

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// snapshotPolicy is one of a few that select app-0 to app-5.
func snapshotPolicy(t *testing.T, i, version int) policy.Policy {
	t.Helper()
	list, err := policy.Parse("policy.yaml", []byte(fmt.Sprintf(`apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: p%d, namespace: shop}
spec:
  podSelector: {matchLabels: {app: app-%d}}
  ingress: [{from: [{podSelector: {matchLabels: {app: web}}}], ports: [{port: %d}], expires: "2030-01-0%dT00:00:00Z"}]
`, i, i, 8000+version, 1+version)))
	if err != nil {
		t.Fatal(err)
	}
	return list[0]
}

// TestPolicySnapshotFollows: a policy snapshot made by changes of another is the one that is made of what is held, and
// the policies that stay are the very same: workloads that only those select are not worked out again.
func TestPolicySnapshotFollows(t *testing.T) {
	rnd := rand.New(rand.NewPCG(8, 18))
	at := time.Date(2029, 12, 31, 0, 0, 0, 0, time.UTC)
	snap, err := NewPolicies(map[PolicyRef]Policy{}, at)
	if err != nil {
		t.Fatal(err)
	}
	for round := range 300 {
		held := maps.Clone(snap.ByRef)
		for range 1 + rnd.IntN(3) {
			p := snapshotPolicy(t, rnd.IntN(6), rnd.IntN(4))
			p.Shadow = rnd.IntN(3) == 0
			if s := PolicyRefOf(&p); rnd.IntN(3) == 0 {
				delete(held, s)
			} else {
				held[s] = Policy{Policy: p, From: SourceAPI}
			}
		}
		if rnd.IntN(10) == 0 {
			at = at.Add(24 * time.Hour)
		}
		got, changes, err := snap.With(held, at)
		if err == nil && len(changes) == 0 {
			got, err = got.At(at)
		}
		if err != nil {
			t.Fatal(err)
		}
		want, err := NewPolicies(held, at)
		if err != nil {
			t.Fatal(err)
		}
		for what, sets := range map[string][2]*policy.Set{"full": {got.Full, want.Full}, "active": {got.Set, want.Set}} {
			for kind, list := range map[string]func(*policy.Set) []*policy.Policy{"policies": (*policy.Set).Policies, "shadows": (*policy.Set).Shadows} {
				if a, b := texts(list(sets[0])), texts(list(sets[1])); !slices.Equal(a, b) {
					t.Fatalf("round %d: %s: %s %v, want %v", round, what, kind, a, b)
				}
			}
		}
		if (got.Shadows == nil) != (want.Shadows == nil) || len(got.Expiries) != len(want.Expiries) {
			t.Fatalf("round %d: audited policies or ends of rules differ", round)
		}
		touched := map[policy.Key]bool{}
		for _, c := range changes {
			touched[c.Key] = true
		}
		for _, p := range snap.Full.Policies() {
			if !touched[p.Key()] && got.Full.Find(p.Key()) != p {
				t.Fatalf("round %d: %s was read again", round, p.Key())
			}
		}
		snap = got
	}
}

func texts(list []*policy.Policy) (out []string) {
	for _, p := range list {
		out = append(out, p.Text)
	}
	return out
}

// TestSameText: a policy that moves to another place of a file, or is checked out on Windows, is no change.
func TestSameText(t *testing.T) {
	const text = "kind: Policy\nmetadata: {name: a}\n"
	for other, want := range map[string]bool{
		text: true, "---\n" + text: true, "\n---\n" + text + "\n\n": true,
		"---\r\n" + strings.ReplaceAll(text, "\n", "\r\n"): true,
		"# why\n" + text: false, "--- # why\n" + text: false,
	} {
		if SameText(text, other) != want {
			t.Errorf("%q: want %t", other, want)
		}
	}
}
