package story

import (
	"testing"
	"time"
)

func TestOnlyAStatedGapExcusesADecision(t *testing.T) {
	blocked := func(risk, reason string) *command {
		blockers := []object{{"risk": risk, "reason": reason}}
		return &command{stdout: string(toJSON(object{"services": []object{{"name": "shop/db", "blockers": blockers}}}))}
	}
	for name, c := range map[string]struct {
		before, after *command
		want          bool
	}{
		"a gap of the node":     {&command{}, blocked("incomplete", "n2: it did not answer"), true},
		"a gap of another node": {&command{}, blocked("incomplete", "n3: it did not answer"), false},
		"an earlier gap":        {blocked("incomplete", "n2: it is full"), blocked("incomplete", "n2: it is full"), false},
		"another risk":          {&command{}, blocked("start", "it started on n2"), false},
		"a mere word":           {&command{}, &command{stdout: `{"notes": ["n2"]}`, stderr: "n2 is gone"}, false},
	} {
		before, after := decision{"enforce", statedGaps(c.before)}, decision{"wait", statedGaps(c.after)}
		if got := after.follows(before, "n2"); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestMergedGapExcusesOnlyRemovedNodes(t *testing.T) {
	between := func(from, to int64) period { return period{time.Unix(from, 0), time.Unix(to, 0)} }
	p := &player{past: []*pastTurn{{turn: &turn{verb: "replace-node", stopped: "n2"}, period: between(20, 30)}}}
	r := records{Gaps: []gap{{period: between(0, 100), Node: "n9", Reason: "removed", OtherNodes: 3}}}

	for name, c := range map[string]struct {
		node   string
		during period
		want   bool
	}{
		"the named node":                 {"n9", between(10, 20), true},
		"a removed node":                 {"n2", between(10, 20), true},
		"a running node":                 {"n1", between(10, 20), false},
		"a successor with the same name": {"n2", between(30, 40), false},
	} {
		if got := p.hasGap(r, c.during, c.node); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
