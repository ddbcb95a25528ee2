package structure

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// TestNoGoroutines verifies that the packages that scripts/test.sh runs without the race detector start no goroutine.
func TestNoGoroutines(t *testing.T) {
	start := regexp.MustCompile(`(?m)^\s*(defer )?go [\w.]+[({\[]|t\.Parallel\(|\.Go\(|AfterFunc\(`)
	files, err := exec.Command("git", "ls-files", "flow/*.go", "policy/*.go", "internal/model/*.go", "internal/rules/*.go", "internal/portset/*.go").Output()
	if err != nil || len(files) == 0 {
		t.Fatalf("git ls-files: %q, %v", files, err)
	}
	for _, f := range strings.Fields(string(files)) {
		if src, err := os.ReadFile(f); err == nil && start.Match(src) {
			t.Errorf("%s: %q starts a goroutine; take its package out of scripts/test.sh", f, start.Find(src))
		}
	}
}
