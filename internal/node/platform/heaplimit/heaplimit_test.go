package heaplimit

import (
	"runtime"
	"runtime/metrics"
	"sync/atomic"
	"testing"
)

func TestPercent(t *testing.T) {
	for _, c := range []struct{ live, stable, want int64 }{
		{0, 0, 100}, {100, 0, 100}, {100, 40, 60}, {100, 60, 40}, {100, 95, minPercent}, {100, 200, minPercent},
	} {
		if got := percent(c.live, c.stable); int64(got) != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestAdjustsAfterEachCollection(t *testing.T) {
	t.Setenv("GOGC", "")
	var workloads atomic.Int64
	Start(t.Context(), func() int { return int(workloads.Load()) })
	for _, c := range []struct{ workloads, want uint64 }{{1e6, minPercent}, {0, 100}, {1e6, minPercent}} {
		workloads.Store(int64(c.workloads))
		gogc := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		for metrics.Read(gogc); gogc[0].Value.Uint64() != c.want; metrics.Read(gogc) { // the test times out otherwise
			runtime.GC()
		}
	}
}
