package heaplimit

import (
	"runtime"
	"runtime/metrics"
	"testing"
)

func TestFollowsTheLiveHeap(t *testing.T) {
	t.Setenv("GOGC", "")
	Start(t.Context())
	await := func(want uint64) { // the test times out if the value is never reached
		gogc := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		for metrics.Read(gogc); gogc[0].Value.Uint64() != want; metrics.Read(gogc) {
			runtime.GC()
		}
	}
	large := make([]byte, 4*headroom)
	await(minPercent)
	runtime.KeepAlive(large)
	await(maxPercent)
}
