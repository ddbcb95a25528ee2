package removednodes

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env/envtest"
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func minute(n int) time.Time { return start.Add(time.Duration(n) * time.Minute) }

type periods []api.ProtectionPeriod

func (p periods) Read(context.Context, api.RecordQuery) (api.Records, error) {
	return api.Records{Protection: p}, nil
}

func (periods) Progress() record.Progress { return record.Progress{Born: start} }

// TestSummaryAtItsLimit requires that each period is kept or becomes unknown, and that none is invented.
func TestSummaryAtItsLimit(t *testing.T) {
	enforced := api.Protection{Status: api.ProtectionEnforced}
	for name, service := range map[string]func(int) string{
		"a frequent job": func(int) string { return "shop/job" },
		"many services":  func(i int) string { return fmt.Sprint("shop/job", i) },
	} {
		all := periods{{Service: "shop/db", Time: minute(0), Last: minute(6000), Protection: enforced}}
		for i := range 3000 {
			all = append(all, api.ProtectionPeriod{Service: service(i), Time: minute(2 * i), Last: minute(2*i + 1), Protection: enforced})
		}
		s, err := summary{}.extended(t.Context(), all, start, minute(6000))
		life := Life{Node: "a", Born: start, First: start, Summary: s}
		if err != nil || life.check() != nil {
			t.Fatalf("%s: %v, %v", name, err, life.check())
		}

		kept, gaps := life.Periods(), life.Gaps(api.RecordProtection)
		for _, p := range all {
			covers := func(first, last time.Time) bool { return !first.After(p.Time) && !last.Before(p.Last) }
			if !slices.ContainsFunc(kept, func(k api.ProtectionPeriod) bool { return k.Service == p.Service && covers(k.Time, k.Last) }) &&
				!slices.ContainsFunc(gaps, func(g api.Gap) bool { return covers(g.Time, g.Last) }) {
				t.Fatalf("%s: lost %+v", name, p)
			}
		}
		for _, k := range kept {
			if k.Service != "shop/db" && k.Protection == enforced && k.Last.Sub(k.Time) != time.Minute {
				t.Fatalf("%s: invented %+v", name, k)
			}
		}
	}
}

func TestTrackerHasLimits(t *testing.T) {
	now := minute(0)
	l := New(envtest.New(t, func() time.Time { return now }), periods{})
	full := summary{Until: start, States: []state{{}}, Runs: make([]run, maxRuns)}
	for i := range 500 {
		now = minute(i)
		if err := l.add([]Life{{Node: fmt.Sprint("n", i), Born: start, Seen: now, Summary: full}}); err != nil {
			t.Fatal(err)
		}
	}
	horizon := l.lives[(&Life{Node: expiredNodes}).key()].Seen
	if l.size > maxSize+8 || !horizon.Equal(minute(500-len(l.lives))) {
		t.Errorf("%d lives have the size %d, and the others ended until %v", len(l.lives), l.size, horizon)
	}

	now = now.AddDate(0, 0, 31)
	full.Runs = []run{{State: 1}}
	if l.add([]Life{{Node: "bad", Summary: full}}) == nil {
		t.Error("a run without a state is accepted")
	}
	if err := l.add(nil); err != nil || len(l.lives) != 1 {
		t.Fatalf("%d lives remain after the retention: %v", len(l.lives), err)
	}
	if gaps := l.Ended()[0].Gaps(api.RecordCalls); len(gaps) != 1 || !gaps[0].Last.Equal(minute(499)) {
		t.Errorf("got %v, want one gap for all expired nodes", gaps)
	}
}
