package rollout

import (
	"context"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// harmless is an Advisor whose previews have no consequence.
type harmless struct{ Advisor }

func (harmless) Preview(context.Context, api.ApplyRequest) (api.Preview, error) {
	return api.Preview{}, nil
}

func TestNarrowingWarnsOfUnorderedWrites(t *testing.T) {
	for name, c := range map[string]struct {
		opts     Options
		policies int
		want     bool
	}{
		"files for a cluster": {Options{Kubernetes: true, Out: "policies"}, 2, true},
		"one file":            {Options{Kubernetes: true, Out: "policies"}, 1, false},
		"live":                {Options{Kubernetes: true}, 2, false},
		"files for a host":    {Options{Out: "policies"}, 2, false},
	} {
		r := NewRun(c.opts, harmless{})
		r.Facts, r.Report = &Facts{}, NewReport()
		step := &Step{Adds: []string{"shop/api → shop/db TCP/5432"}}
		if err := r.finishNarrowing(t.Context(), &Plan{}, step, make([]Document, c.policies)); err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(strings.Join(step.Risks, "\n"), "one policy at a time"); got != c.want {
			t.Errorf("%s: got the risks %q, want a warning: %t", name, step.Risks, c.want)
		}
	}
}
