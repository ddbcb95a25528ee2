// Package testseed gives random tests their seed.
package testseed

import (
	"os"
	"strconv"
	"testing"
	"time"
)

// Get gives the same seed at each run, so that a test fails for the change that broke it. BULKHEAD_SEED=N takes
// another one, BULKHEAD_SEED=new a new one each time (make fuzz).
func Get(t testing.TB) uint64 {
	t.Helper()
	seed := uint64(1)
	switch s := os.Getenv("BULKHEAD_SEED"); s {
	case "":
	case "new":
		seed = uint64(time.Now().UnixNano())
	default:
		var err error
		if seed, err = strconv.ParseUint(s, 10, 64); err != nil {
			t.Fatalf("BULKHEAD_SEED: got %q, want a number or \"new\"", s)
		}
	}
	t.Logf("BULKHEAD_SEED=%d", seed)
	return seed
}
