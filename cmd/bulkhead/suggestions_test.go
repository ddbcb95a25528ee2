package main

import (
	"bytes"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// runSuggested is the script command "suggested PREFIX". It runs the command in the last output that follows the
// prefix, with kubectl's way of finding a plugin.
func runSuggested(ts *testscript.TestScript, _ bool, args []string) {
	_, rest, found := strings.Cut(ts.ReadFile("stdout")+ts.ReadFile("stderr"), args[0])
	if !found {
		ts.Fatalf("no suggestion after %q", args[0])
	}
	line, _, _ := strings.Cut(rest, "\n")
	words := strings.Fields(strings.Replace(line, "kubectl bulkhead", "kubectl-bulkhead", 1))
	ts.Check(ts.Exec(words[0], words[1:]...))
}

// TestSuggestedCommandsAreValid runs the commands that the daemon's messages suggest, without a daemon. They must fail
// only for that reason.
func TestSuggestedCommandsAreValid(t *testing.T) {
	source, err := exec.Command("git", "grep", "-h", ": bulkhead ", "--", ":/internal/node/*.go", ":/internal/model/*.go", ":/internal/rules/*.go", ":(top,exclude)*_test.go").Output()
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	t.Setenv("BULKHEAD_SOCKET", filepath.Join(t.TempDir(), "absent.sock"))
	// Commands with placeholders are covered by the scripts.
	commands := regexp.MustCompile(`: bulkhead ((?:status|mode|review|graph|alerts|workloads|learn|policy (?:shadow|history|get|confirm))(?: [a-z-]+)*)[;"]`).FindAllSubmatch(source, -1)
	if len(commands) < 10 {
		t.Fatalf("found only %d suggestions", len(commands))
	}
	for _, m := range commands {
		var out bytes.Buffer
		code := run(t.Context(), strings.Fields(string(m[1])), strings.NewReader(""), &out, &out)
		isHelp := code == 0 && bytes.HasSuffix(m[1], []byte(" --help"))
		if !isHelp && !strings.Contains(out.String(), "absent.sock") {
			t.Errorf("bulkhead %s: %s", m[1], &out)
		}
	}
}
