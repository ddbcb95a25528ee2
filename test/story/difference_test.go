package story

import (
	"strings"
	"testing"
)

// inKubernetes returns the outcome of a command after which shop/db has a mode.
func inKubernetes(line string, code int, stdout, mode string) outcome {
	c := parseCommand(strings.Fields(line))
	c.code, c.stdout, c.host = code, stdout, &host{config: object{"kubernetes": true}}
	return outcome{step: line, commands: []typedCommand{{command: c}}, matrix: matrix{modes: map[string]string{"shop/db": mode}}}
}

func TestCompare(t *testing.T) {
	const open, restore, allow = "mode -n shop alert", "mode -n shop default", "allow abc123"
	step := inKubernetes

	for _, c := range []struct {
		name, release     string // the previous one
		previous, current []outcome
		want              string
	}{
		{
			"an unlisted exit code", "v0.7.0",
			[]outcome{step("deny a b 80", 0, "", "learn")}, []outcome{step("deny a b 80", exitError, "", "learn")},
			"step 1 (deny a b 80): exit code",
		},
		{
			"a corrected exit code", "v0.7.0",
			[]outcome{step("deny a b 80", 0, "", "learn")}, []outcome{step("deny a b 80", exitNotYet, "", "learn")},
			"",
		},
		{
			"a correction that the previous release has", "v0.8.0",
			[]outcome{step("deny a b 80", 0, "", "learn")}, []outcome{step("deny a b 80", exitNotYet, "", "learn")},
			"step 1 (deny a b 80): exit code",
		},
		{
			"only the first step causes a difference of the matrix", "v0.8.0",
			[]outcome{step("undo", 0, "", "enforce"), step("status", 0, "", "enforce")},
			[]outcome{step("undo", 0, "", "learn"), step("status", 0, "", "learn")},
			"step 1 (undo): mode shop/db",
		},
		{
			"other verdicts end the comparison", "v0.7.0",
			[]outcome{step(open, 0, `{"a":1}`, "enforce"), step("status", 0, `{"open":0}`, "enforce")},
			[]outcome{step(open, 0, `{}`, "alert"), step("status", 0, `{"open":1}`, "alert")},
			"",
		},
		{
			"the next step has to end a correction", "v0.7.0",
			[]outcome{step(open, 0, "", "enforce"), step(restore, 0, "", "enforce")},
			[]outcome{step(open, 0, "", "alert"), step(restore, 0, "", "alert")},
			"step 2 (mode -n shop default): mode shop/db",
		},
		{
			"other policies excuse only JSON", "v0.7.0",
			[]outcome{step(allow, 0, `{"edits":[{"name":"mon-to-web"}]}`, "learn"), step("undo", 0, `["mon-to-web"]`, "enforce")},
			[]outcome{step(allow, 0, `{"edits":[{"name":"mon-allowed"}]}`, "learn"), step("undo", 0, `["mon-allowed"]`, "learn")},
			"step 2 (undo): mode shop/db",
		},
	} {
		unlisted := compare(c.previous, c.current, correctionsAfter(buildInfo{Version: c.release})).unlisted
		if got := strings.Join(namesOf(unlisted, difference.place), "\n"); got != c.want {
			t.Errorf("%s: got the differences %q, want %q\n%s", c.name, got, c.want, summarize(unlisted))
		}
	}
}
