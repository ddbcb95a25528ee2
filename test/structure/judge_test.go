package structure

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestEveryChangeIsJudged lists the files that change policies or modes. A new one makes its change through
// query.Service.ApplyJudged, or states here why it need not wait for the judge.
func TestEveryChangeIsJudged(t *testing.T) {
	requireReasons(t, `[dD]esired\.(Apply|ApplyOwn|ApplyRemote|Update|Mirror)\(`, map[string]string{
		"internal/node/serve/query/change.go":                 "judges the daemon's own changes; a client has judged its request",
		"internal/node/detect/outage/switch.go":               "the emergency switch never waits",
		"internal/node/detect/alerting/response_modes_end.go": "the end of a response never waits",
		"internal/node/share/cluster/follow.go":               "another node has judged the change",
		"internal/node/share/kubesync/policies.go":            "the API server has stored the change; the webhook has warned",
	})
}

// TestBreaksDecideNothing lists the files that read the broken calls of a preview or a simulation. They are only one kind
// of consequence, so whether a change may proceed is the answer of impact.Judge.
func TestBreaksDecideNothing(t *testing.T) {
	const prints = "prints them"
	const pattern = `(\w\w|[^a])\.Breaks\b[^(]` // a.Breaks is the field of an alert
	requireReasons(t, pattern, map[string]string{
		"internal/model/impact/":                     "computes them",
		"internal/model/rollout/remedies.go":         "looks up the rule that breaks a call, after the judge has held the step",
		"internal/node/features/shadow/promotion.go": "lists the calls that the evidence of a shadow contradicts; the judge follows",
		"internal/node/serve/query/change.go":        prints,
		"internal/node/serve/webhook/warnings.go":    prints,
		"internal/cli/preview.go":                    prints,
		"internal/cli/changecmd/allow_run.go":        prints,
		"internal/cli/changecmd/change.go":           prints,
		"internal/cli/changecmd/mode.go":             prints,
		"internal/cli/changecmd/allow_print.go":      prints,
		"internal/cli/changecmd/change_print.go":     prints,
		"internal/cli/alertcmd/show_effects.go":      prints,
		"internal/cli/policycmd/simulate.go":         "reports on them, and changes nothing",
	})
}

// requireReasons verifies that the files of internal that match a pattern are those with a reason. A key may be a folder.
func requireReasons(t *testing.T, pattern string, reasons map[string]string) {
	t.Helper()
	matches, unused := regexp.MustCompile(pattern), maps.Clone(reasons)
	listed := slices.Collect(maps.Keys(reasons))
	for _, f := range lines(t, "git", "ls-files", "internal/*.go") {
		src, err := os.ReadFile(f)
		if err != nil || strings.HasSuffix(f, "_test.go") || !matches.Match(src) {
			continue
		}
		if i := slices.IndexFunc(listed, func(prefix string) bool { return strings.HasPrefix(f, prefix) }); i >= 0 {
			delete(unused, listed[i])
		} else {
			t.Errorf("%s: got %q; use the judge, or add the file and its reason to this test", f, matches.Find(src))
		}
	}
	for f := range unused {
		t.Errorf("%s no longer matches %s; remove it from this test", f, pattern)
	}
}
