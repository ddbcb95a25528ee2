package structure

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// TestOneWriter verifies that the commands and the planner of protect edit no rules. They state intents to package permit,
// which checks each edit by its effect.
func TestOneWriter(t *testing.T) {
	edit := regexp.MustCompile(`policytext\.(SetRules|SetMode|Without|Minus|Only|Join|Rewrite|Update|Replace|Carry)\(|\.Spec\.(Ingress|Egress)(\[[^]]*\]\S*)? = |policy\.Rule\{`)
	files, err := exec.Command("git", "ls-files", "internal/model/rollout/*.go", "internal/cli/*.go").Output()
	if err != nil || len(files) == 0 {
		t.Fatalf("git ls-files: %q, %v", files, err)
	}
	for _, f := range strings.Fields(string(files)) {
		if src, err := os.ReadFile(f); err == nil && !strings.HasSuffix(f, "_test.go") && edit.Match(src) {
			t.Errorf("%s: got %q, want an intent of package permit instead", f, edit.Find(src))
		}
	}
}
