package netsetup

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
)

// TestProgramsOnTwoNodes decides on one node, and then exchanges both profiles, of which the other is outdated.
func TestProgramsOnTwoNodes(t *testing.T) {
	const service = "ci/runner"
	now := time.Now()
	e := env.Env{Now: func() time.Time { return now }}
	a, b := New(e), New(e)
	for _, step := range []struct {
		name string
		do   func()
		want bool
	}{
		{"accepted", func() { a.DecidePrograms(service, true, "c1") }, true},
		{"another change is undone", func() { b.WithdrawPrograms("c0") }, true},
		{"its change is undone", func() { b.WithdrawPrograms("c1") }, false},
		{"accepted without a change", func() { a.DecidePrograms(service, true, "") }, true},
		{"accepted again and undone", func() { b.DecidePrograms(service, true, "c2"); b.WithdrawPrograms("c2") }, true},
		{"refused", func() { b.DecidePrograms(service, false, "") }, false},
	} {
		step.do()
		ofA, _ := a.Shared(^uint64(0))
		ofB, _ := b.Shared(^uint64(0))
		a.Merge(service, ofB[service])
		b.Merge(service, ofA[service])
		for _, node := range []*Baseline{a, b} {
			if got := node.AcceptsPrograms(identity.Service{Namespace: "ci", Name: "runner"}); got != step.want || len(node.profiles[service].Changes) != 1 {
				t.Errorf("%s: got %t with %q, want %t with one entry", step.name, got, node.profiles[service].Changes, step.want)
			}
		}
	}
}
