package protect_test

import (
	"encoding/json"
	"io"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

func TestRefusalIsAResult(t *testing.T) {
	for _, tt := range []struct {
		before, line string
		preview      bool
		purpose      advice.Purpose // of its advice, concatenated
	}{
		{before: "mode --all learn", line: "protect -n shop", purpose: advice.Enforce},
		{before: "mode shop/db learn", line: "mode shop/db enforce", preview: true},
		{before: "mode shop/api learn --confirm-within 1h", line: "mode shop/db learn --confirm-within 1h", purpose: advice.Record + advice.Undo},
		{before: "mode shop/api learn", line: "undo --out " + t.TempDir()},
	} {
		t.Run(strings.Fields(tt.line)[0], func(t *testing.T) {
			s := newShop(t)
			s.apply("alert", nativePolicy("db", "podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress]"))
			s.command(tt.before)

			var out strings.Builder
			env := cli.NewEnv(strings.NewReader(""), &out, io.Discard)
			err := s.executeIn(env, strings.Fields(tt.line+" -o json"))
			if code := env.Exit(t.Context(), err); code != cli.ExitRefused {
				t.Fatalf("got the exit code %d and %v, want a refusal; stdout: %s", code, err, &out)
			}
			var result struct{ Refusal cli.Refusal }
			s.check(json.Unmarshal([]byte(out.String()), &result))

			var purpose advice.Purpose
			for _, a := range result.Refusal.Advice {
				purpose += a.Purpose
			}
			if r := result.Refusal; r.Message != err.Error() || (r.Preview != nil) != tt.preview || purpose != tt.purpose {
				t.Errorf("got %s, want the message %q, a preview: %t, and the purpose %q", &out, err, tt.preview, tt.purpose)
			}
		})
	}
}
