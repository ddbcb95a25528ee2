package effect

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/modeltest"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
)

// claims returns whether the changes say that a probe opens, and whether they say that it closes.
func claims(u *Universe, changes []Change, p modeltest.Probe) (opens, closes bool) {
	named := func(name string) func(*Party) bool { return func(p *Party) bool { return p.Name == name } }
	subjects := slices.DeleteFunc(modeltest.Names(p.Subject), func(name string) bool { return !slices.ContainsFunc(u.Pods, named(name)) })

	for _, name := range modeltest.Names(p.Peer) {
		excepted := false
		for _, c := range changes {
			if c.Subject.Name != subjects[0] || c.Direction != p.Direction {
				continue
			}
			if port := portset.At(identity.TCP, p.Port); c.Peer.Name == name {
				return c.Gained.Contains(port), c.Lost.Contains(port)
			}
			excepted = excepted || slices.ContainsFunc(c.Except, named(name))
		}
		if excepted {
			break
		}
	}
	return false, false
}

// TestChangesAgreeWithProbes compares the effect of random changes with the evaluator's verdicts after stopped and new
// services have started.
func TestChangesAgreeWithProbes(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 1))
	for round := range 100 {
		ix := identity.NewIndex("")
		modeltest.Populate(r, ix)
		old := modeltest.Policies(r, time.Now())
		next := slices.Clone(old)
		i := r.IntN(4)
		next[i] = modeltest.Policies(r, time.Now())[i]
		before, after := Permanent(modeltest.Set(t, old...)), Permanent(modeltest.Set(t, next...))

		u := NewUniverse(ix.View(), before, after)
		changes := slices.Collect(u.Changes(before, after))
		was := modeltest.Verdicts(before)
		for p, is := range modeltest.Verdicts(after) {
			if opens, closes := claims(u, changes, p); opens != (is && !was[p]) || closes != (was[p] && !is) {
				t.Fatalf("round %d, %+v: got opens %v and closes %v, want allowed %v → %v\n%s\nreplaced by\n%s",
					round, p, opens, closes, was[p], is, strings.Join(old, "---\n"), next[i])
			}
		}
	}
}
