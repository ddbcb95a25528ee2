package main

import (
	"os"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

func TestMain(m *testing.M) {
	if isIsolated() { // runIsolated has started this program for a case
		main()
		return
	}
	os.Exit(m.Run())
}

// The case itself fails unless the daemon counts the calls of every member once, and protect enforces.
func TestSmallCrowd(t *testing.T) {
	roottest.Need(t)
	turn := newTurn()
	turn.take()
	samples, err := runIsolated(t.Context(), "nodes-20", "", t.Output(), turn)
	if err != nil {
		t.Fatal(err)
	}
	for name, limit := range map[string]float64{
		figureState:        1, // MB; a description on every node takes three times that
		figureDescriptions: 1,
		figureRefresh:      100, // kB; a slow daemon fetches the change for each of its broadcasts
		figureSurveys:      1,
		figureRequests:     14,
	} {
		i := slices.IndexFunc(samples, func(s sample) bool { return s.Name == name })
		if i < 0 {
			t.Errorf("%s: not measured", name)
		} else if got := samples[i]; got.Value <= 0 || got.Value > limit {
			t.Errorf("%s: %g %s, want more than 0 and at most %g", name, got.Value, got.Unit, limit)
		}
	}
}
