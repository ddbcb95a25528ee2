// Package roottest is for tests that need root.
package roottest

import (
	"os"
	"testing"
)

// Need skips the test without root, and under -short, which `make quick` sets. With BULKHEAD_REQUIRE_ROOT=1 a missing
// root fails the test instead, so that a full run cannot pass without it.
//
// It also keeps `make test` from reusing a cached result of the package, which may depend on the kernel.
func Need(t testing.TB) {
	t.Helper()
	_ = os.Getenv("BULKHEAD_RUN") // Go's test cache notes the variable, which scripts/test.sh changes in each run

	switch {
	case testing.Short():
		t.Skip("needs root; run: make test test-system")
	case os.Geteuid() == 0:
	case os.Getenv("BULKHEAD_REQUIRE_ROOT") == "1":
		t.Fatal("not root, and BULKHEAD_REQUIRE_ROOT=1")
	default:
		t.Skip("needs root; run: make test test-system")
	}
}
