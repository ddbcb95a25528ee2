package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// runRefused runs a command that fails with err, and returns its exit code.
func runRefused(t *testing.T, stdout io.Writer, err error) int {
	env := NewEnv(strings.NewReader(""), stdout, io.Discard)
	env.Output = "json"
	cmd := env.Refusable(&cobra.Command{RunE: func(*cobra.Command, []string) error { return err }})
	return env.Exit(t.Context(), cmd.RunE(cmd, nil))
}

func TestRefusalHasAdviceOfWrappedErrors(t *testing.T) {
	ofCLI, ofDaemon := Refused("see %s", advice.Inspecting("a")), api.Errorf(api.Conflict, "see %s", advice.Inspecting("b"))
	for want, err := range map[string]error{
		"[a]":   Refused("apply: %w", ofCLI),
		"[b]":   fmt.Errorf("apply: %w", ofDaemon),
		"[a b]": errors.Join(ofCLI, ofDaemon, ofCLI),
	} {
		var out strings.Builder
		var result struct{ Refusal Refusal }
		runRefused(t, &out, err)
		if err := json.Unmarshal([]byte(out.String()), &result); err != nil || fmt.Sprint(result.Refusal.Advice) != want {
			t.Errorf("got %s (%v), want the advice %s", &out, err, want)
		}
	}
}

func TestRefusalKeepsExitCodeIfStdoutFails(t *testing.T) {
	_, closed := io.Pipe()
	_ = closed.Close()
	if code := runRefused(t, closed, Refused("nothing was changed")); code != ExitRefused {
		t.Errorf("got the exit code %d, want %d", code, ExitRefused)
	}
}
