//go:build e2e

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestGoInstall verifies that `go install` builds every program from the repository's URL, with the commit in its version.
// Git is configured to read this checkout instead of the URL.
func TestGoInstall(t *testing.T) {
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	commit, err := exec.Command("git", "-C", root, "rev-parse", "HEAD").Output()
	if err != nil {
		t.Fatal(err)
	}
	const module = "github.com/bulkhead-firewall/bulkhead"
	// The dependencies come from the Makefile's build cache. The module itself is compiled again, so it is not optimized.
	const flags = "-modcacherw -trimpath -ldflags=-w -gcflags=all=-dwarf=false '-gcflags=" + module + "/...=-N -l -dwarf=false'"
	bin := t.TempDir()
	cmd := exec.Command("go", "install", module+"/cmd/...@"+strings.TrimSpace(string(commit)))
	cmd.Dir = bin
	cmd.Env = append(os.Environ(), "GOBIN="+bin, "CGO_ENABLED=0", "GOFLAGS="+flags, "GOPRIVATE="+module,
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://"+root+".insteadOf", "GIT_CONFIG_VALUE_0=https://"+module)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, args := range [][]string{{"bulkhead", "version"}, {"bulkheadd", "--version"}, {"bulkhead-lab", "--help"}, {"bulkhead-cni", "--help"}} {
		out, err := exec.Command(filepath.Join(bin, args[0]), args[1:]...).CombinedOutput()
		if err != nil {
			t.Errorf("%v: %v: %s", args, err, out)
		}
		if args[0] == "bulkhead" && !strings.Contains(string(out), string(commit[:12])) {
			t.Errorf("%s names no commit %s", out, commit[:12])
		}
	}
}
