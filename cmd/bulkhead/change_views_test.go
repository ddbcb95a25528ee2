package main

import (
	"bytes"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/changecmd"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/viewtest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// usersWords would be changed by any rewriting of finished text.
const usersWords = "scrape the node exporter of default/shop-db"

// newChangeHost returns a host on which shop/web has called shop/db, which is enforced and admits only that client.
func newChangeHost(t *testing.T, compose bool) *liveHost {
	h := newLiveHost(t, compose)
	for _, name := range []string{"shop/web", "shop/db", "shop/api"} {
		h.start(name)
	}
	h.call(flow.NewConnection, "shop/web", "shop/db")
	h.isolate("shop/db", "--mode enforce", "shop/web")
	return h
}

// runChange runs a command line in which WORDS stands for usersWords. It returns stdout, and both streams together.
func (h *liveHost) runChange(line string) (stdout, all string) {
	args := append(strings.Fields(strings.ReplaceAll(line, "DIR", h.dir)), "--socket", filepath.Join(h.dir, "s"))
	for i := range args {
		args[i] = strings.ReplaceAll(args[i], "WORDS", usersWords)
	}
	var out, both bytes.Buffer
	if code := run(h.t.Context(), args, strings.NewReader(""), io.MultiWriter(&out, &both), &both); code != 0 {
		h.t.Fatalf("%s: exit code %d, want 0\n%s", line, code, &both)
	}
	return out.String(), both.String()
}

// changeText decodes the JSON of a command, and prints it.
type changeText func(t *testing.T, p cli.Platform, document string) string

// printedBy returns the changeText of a printer. A command without --details prints every line.
func printedBy[R any](print func(cli.View, R), hasDetails bool) changeText {
	return func(t *testing.T, p cli.Platform, document string) string {
		if brief := viewtest.Text(t, p, document, print); hasDetails {
			return brief
		}
		var result R
		if err := json.Unmarshal([]byte(document), &result); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		print(cli.NewView(&out, p, true), result)
		return out.String()
	}
}

// changeTimes matches what differs between two hosts that run the same commands.
var changeTimes = regexp.MustCompile(`\w{3} [ \d]\d \d\d:\d\d:\d\d|last \d+\w ago`)

// TestChangesRenderTheirJSON runs the same commands on two equal hosts, of which one prints JSON.
func TestChangesRenderTheirJSON(t *testing.T) {
	t.Parallel()
	decided, decidedInFull := printedBy(changecmd.PrintDecided, true), printedBy(changecmd.PrintDecided, false)
	undone := printedBy(changecmd.PrintUndone, true)
	applied := printedBy(func(v cli.View, r changecmd.Applied) {
		changecmd.PrintReview(v, r.Review)
		changecmd.PrintApplied(v, r)
	}, false)
	previewed := printedBy(func(v cli.View, r changecmd.Previewed) {
		cli.PrintWarnings(v, r.SideEffects)
		cli.PrintPreview(v, r.Preview)
	}, false)
	modeSet := printedBy(func(v cli.View, r changecmd.ModeSet) {
		changecmd.PrintReview(v, r.Review)
		changecmd.PrintModeSet(v, r)
	}, false)

	steps := []struct {
		line string
		text changeText
		want string // a pattern
	}{
		{"allow shop/api shop/db 81 --dry-run", decidedInFull, "^Would allow: .*shop/api"},
		{"allow shop/api shop/db 81 -m WORDS", decided, "^Now allowed: .*\nDone. To revert this change: bulkhead undo 2\n"},
		{"undo --dry-run", printedBy(changecmd.PrintReversal, false), `^This would revert change 2 \(` + usersWords + `\)`},
		{"undo --out DIR/default/WORDS", printedBy(changecmd.PrintRevertedFiles, true), "DIR/default/" + usersWords + "/"},
		{"undo", undone, `^This reverts change 2 \(` + usersWords + `\).*\nNo longer allowed: `},
		{"allow shop/api shop/db 82 --out DIR/default/WORDS", decided, "^Would allow: (?s:.*)wrote  DIR/default/" + usersWords + "/"},
		{"deny shop/web shop/db 80", decided, "^No longer allowed: .*\nbreaks  shop/web → shop/db TCP/80"},
		{"policy apply -f DIR/policy.yaml --dry-run", previewed, "Would allow: "},
		{"policy apply -f DIR/policy.yaml --yes -m WORDS", applied, "Now allowed: "},
		{"mode shop/db alert", modeSet, "shop/db: alert"},
		{"undo", undone, "\nmode +shop/db: alert → enforce\n"},
		{"mode -n shop alert", applied, "mode +shop/db: enforce → alert\n"},
		{"mode", printedBy(changecmd.PrintModes, false), "\nshop/db +alert"},
		{"mode --all learn", printedBy(changecmd.PrintSwitched, false), "until you run: bulkhead mode --lift\n"},
		{"mode --lift", applied, "To revert this change: bulkhead undo 10\n"},
		{"undo 10", undone, "Change 10 is undone"},
	}
	for _, compose := range []bool{false, true} {
		forPeople, forScripts := newChangeHost(t, compose), newChangeHost(t, compose)
		stable := func(h *liveHost, text string) string {
			return changeTimes.ReplaceAllString(strings.ReplaceAll(text, h.dir, "DIR"), "TIME")
		}

		for _, step := range steps {
			if strings.HasPrefix(step.line, "undo --out") {
				forPeople.exportPolicies()
				forScripts.exportPolicies()
			}
			_, text := forPeople.runChange(step.line)
			document, _ := forScripts.runChange(step.line + " -o json")

			got, want := stable(forPeople, text), stable(forScripts, step.text(t, platformOf(forScripts), document))
			if got != want {
				t.Errorf("compose %t, %s: got\n%s\nwant the text of its JSON\n%s", compose, step.line, got, want)
			}
			if !regexp.MustCompile(step.want).MatchString(got) {
				t.Errorf("compose %t, %s: got\n%s\nwant %q", compose, step.line, got, step.want)
			}
			isMade := !strings.Contains(step.line, "--dry-run") && !strings.Contains(step.line, "--out")
			if isMade && regexp.MustCompile(`(?im)^would `).MatchString(got) {
				t.Errorf("compose %t, %s: got\n%s\nwant no proposal for a change that was made", compose, step.line, got)
			}
		}
	}
}

// exportPolicies writes the active policies to the folder DIR/default/WORDS.
func (h *liveHost) exportPolicies() {
	dir := filepath.Join("default", usersWords)
	if err := os.MkdirAll(filepath.Join(h.dir, dir), 0o755); err != nil {
		h.t.Fatal(err)
	}
	for name := range strings.FieldsSeq(h.must("policy get -o name")) {
		h.write(filepath.Join(dir, filepath.Base(name)+".yaml"), h.must("policy get "+name))
	}
}

func TestAllowProposesUntilItIsConfirmed(t *testing.T) {
	t.Parallel()
	u := &user{liveHost: newChangeHost(t, true)}
	nodetest.Run(t, u.node.Alerting.Run, u.node.History.Run)
	u.attempt(u.addrs["shop/api"], "shop/db", 81, flow.Denied, policy.Deny)
	wait.Text(t, "the alert", "TCP/81", func() string { return u.must("alerts") })
	id := strings.TrimSpace(u.must("alerts -o name"))

	code, out := u.run("allow " + id)
	if code != cli.ExitRefused || !strings.HasPrefix(out, "Would allow: ") || strings.Contains(out, "Now allowed") {
		t.Errorf("got exit code %d and\n%s\nwant a refusal after a proposal", code, out)
	}
}

func TestChangesStateThePurposeOfTheirAdvice(t *testing.T) {
	t.Parallel()
	h := newChangeHost(t, true)
	h.must("deny shop/api shop/web 81")

	for _, c := range []struct {
		line string
		want advice.Advice
	}{
		{"allow shop/api shop/db 81", advice.Advice{Command: "bulkhead undo 3", Purpose: advice.Undo, Change: 3}},
		{"mode --all learn", advice.Advice{Command: "bulkhead mode --lift", Purpose: advice.Enforce}},
		{"allow shop/api shop/web 81 --for 1h", advice.Advice{
			Command: "bulkhead allow shop/api shop/web TCP/81", Purpose: advice.Allow,
			Calls: []advice.Call{{Client: "default/shop-api", Server: "default/shop-web", Protocol: "TCP", Port: 81}},
		}},
	} {
		_, out := h.run(c.line + " -o json")
		var result struct{ Advice []advice.Advice }
		err := json.NewDecoder(strings.NewReader(out)).Decode(&result)
		if err != nil || len(result.Advice) == 0 || !reflect.DeepEqual(result.Advice[0], c.want) {
			t.Errorf("%s: got %v and\n%s\nwant the advice %+v first", c.line, err, out, c.want)
		}
	}
}
