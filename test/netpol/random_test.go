package netpol

import (
	"context"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	probesPerSet = 160
	setsPerWorld = 25 // a new lab costs as much as ten sets
	usualBudget  = 25 * time.Second
	// followLimit is how long rules may take to follow new labels. It is below the interval of the daemon's sweep.
	followLimit = 10 * time.Second
)

// budget is how long random runs go on: BULKHEAD_BUDGET, a span such as 10m.
func budget(t *testing.T) time.Duration {
	text := os.Getenv("BULKHEAD_BUDGET")
	if text == "" {
		return usualBudget
	}
	span, err := time.ParseDuration(text)
	if err != nil {
		t.Fatalf("BULKHEAD_BUDGET: %v", err)
	}
	return span
}

// TestRandom makes clusters and policies at random and compares the verdicts of evaluator and kernel.
// The first difference is made small, written down as files, and ends the test.
func TestRandom(t *testing.T) {
	roottest.Need(t)
	d, end := newDice(t), time.Now().Add(budget(t))
	var total tally
	for worlds := 0; time.Now().Before(end) && !t.Failed(); worlds++ {
		w := d.world()
		k, err := newKernel(t.Context(), lab.Options{Manifests: w.inventory})
		if err != nil {
			t.Fatalf("%v\n%s", err, w.inventory)
		}
		total.worlds++
		r := &experiment{t: t, d: d, world: w, kernel: k, tally: &total, crowded: worlds%2 == 0}
		r.rounds(end)
		if err := k.close(); err != nil {
			t.Error(err)
		}
	}
	t.Logf("%d worlds, %d sets (%d of them by new labels, %d with peer groups), %d verdicts (%d allow, %d deny), %d probes of empty Services left out",
		total.worlds, total.sets, total.relabelled, total.grouped, total.allow+total.deny, total.allow, total.deny, total.empty)
	if total.grouped == 0 && !t.Failed() {
		t.Error("no set was tested with peer groups")
	}
}

type tally struct{ worlds, sets, relabelled, grouped, allow, deny, empty int }

// experiment is one world with its lab.
type experiment struct {
	t       *testing.T
	d       dice
	world   *world
	kernel  *kernel
	eval    *evaluator
	tally   *tally
	crowded bool   // see world.crowd
	before  string // the policies before the present ones
}

// rounds tries sets of policies until the world has had its share, time is up, or something differs.
func (r *experiment) rounds(end time.Time) {
	r.evaluate()
	r.describe()
	for i := range setsPerWorld {
		if time.Now().After(end) && r.tally.grouped > 0 || r.t.Failed() {
			return
		}
		list := r.d.policies()
		if r.crowded && i%4 == 0 {
			list = append(list, widePolicies(r.t)...)
		}
		if i%2 == 1 {
			list = append(list, r.d.blocklist(r.t)...)
		}
		text, err := policy.MarshalAll(list)
		if err != nil {
			r.t.Fatal(err)
		}
		if err := r.kernel.set(r.t.Context(), withLargeGroups(r.t, list)); err != nil {
			r.t.Fatalf("%v\n%s", err, text)
		}
		r.round(list, string(text), 0)
		if !r.t.Failed() && r.d.chance(40) {
			// The same policies, other labels: what nobody applied must follow too.
			r.d.relabel(r.world)
			r.evaluate()
			r.tally.relabelled++
			r.describe()
			r.round(list, string(text), followLimit)
		}
		r.before = string(text)
	}
}

// describe gives the daemons the world as it is now.
func (r *experiment) describe() {
	ctx, cancel := context.WithTimeout(r.t.Context(), 2*time.Minute)
	defer cancel()
	files := map[string]string{"lab.json": r.world.inventory}
	if r.crowded {
		files[crowdFileName] = r.world.crowd()
	}
	if err := r.kernel.describe(ctx, files); err != nil {
		r.t.Fatal(err)
	}
}

// evaluate makes the side without a kernel see the world as it is now.
func (r *experiment) evaluate() {
	var err error
	if r.eval, err = newEvaluator(r.world.inventory); err != nil {
		r.t.Fatal(err)
	}
}

// round compares both sides under the policies that are active. They must agree within a time limit.
func (r *experiment) round(list []policy.Policy, text string, limit time.Duration) {
	ctx := r.t.Context()
	probes, want, err := r.certain(text, r.d.probes(r.world, probesPerSet))
	if err != nil {
		r.t.Fatalf("%v\n%s", err, text)
	}
	start := time.Now()
	got, err := r.kernel.settled(ctx, probes, want)
	for err == nil && !slices.EqualFunc(got, want, verdict.agree) && time.Since(start) < limit {
		r.t.Logf("the rules have not followed after %s", time.Since(start))
		got, err = r.kernel.settled(ctx, probes, want)
	}
	if err != nil {
		r.t.Fatal(err)
	}
	r.tally.sets++
	if r.crowded {
		if grouped, err := r.kernel.grouped(ctx); err != nil {
			r.t.Fatal(err)
		} else if grouped {
			r.tally.grouped++
		}
	}
	for i := range got {
		switch {
		case !got[i].agree(want[i]):
			r.differs(list, text, probes[i], want[i], got[i])
			return
		case got[i] == "allow":
			r.tally.allow++
		case got[i] == "deny":
			r.tally.deny++
		}
	}
}

// certain leaves out the probes of Service ports without backends, which are not answered even if they are allowed.
func (r *experiment) certain(text string, probes []probe) ([]probe, []verdict, error) {
	set, err := setOf(text)
	if err != nil {
		return nil, nil, err
	}
	want, _, err := r.eval.answer(set, probes)
	if err != nil {
		return nil, nil, err
	}
	var keep []probe
	var verdicts []verdict
	for i, p := range probes {
		if r.eval.unanswered(p) {
			r.tally.empty++
			continue
		}
		keep, verdicts = append(keep, p), append(verdicts, want[i])
	}
	return keep, verdicts, nil
}
