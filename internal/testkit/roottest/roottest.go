// Package roottest is for tests that need root.
package roottest

import (
	"os"
	"testing"
)

// Need skips a test that does not run as root, or fails it where that was promised (BULKHEAD_REQUIRE_ROOT=1): a test
// that never ran must not look green.
func Need(t testing.TB) {
	t.Helper()
	switch {
	case os.Geteuid() == 0:
	case os.Getenv("BULKHEAD_REQUIRE_ROOT") == "1":
		t.Fatal("not root, and BULKHEAD_REQUIRE_ROOT=1")
	default:
		t.Skip("needs root")
	}
}
