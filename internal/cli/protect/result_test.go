package protect_test

import (
	"context"
	"encoding/json"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/protect"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/viewtest"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// stdout runs a command without a terminal, and returns its standard output.
func (s *scene) stdout(args ...string) string {
	var out strings.Builder
	env := cli.NewEnv(strings.NewReader(""), &out, io.Discard)
	if err := s.executeIn(env, args); err != nil && err.Error() != "" { // the error for remaining steps has no text
		s.t.Fatalf("%q: %v", args, err)
	}
	return out.String()
}

// adviceIn returns all advice of a JSON value.
func adviceIn(t *testing.T, value any) (all []advice.Advice) {
	switch value := value.(type) {
	case []any:
		for _, element := range value {
			all = append(all, adviceIn(t, element)...)
		}
	case map[string]any:
		for key, field := range value {
			if key != "advice" {
				all = append(all, adviceIn(t, field)...)
				continue
			}
			var list []advice.Advice
			text, _ := json.Marshal(field)
			if err := json.Unmarshal(text, &list); err != nil {
				t.Fatal(err)
			}
			all = append(all, list...)
		}
	}
	return all
}

var (
	clusterWord = regexp.MustCompile(`\b(pods?|nodes?)\b|default/`)

	// othersText matches the user's folder, a flag, and the policies in the daemon's reason for a denial.
	othersText = regexp.MustCompile(`default/the node\S*|--close-node|is isolated by .*, and no rule`)
)

// TestTextRendersJSON runs each command in two equal scenes, with text and with JSON.
func TestTextRendersJSON(t *testing.T) {
	const folder = "default/the node"
	const accept = "--accept=traffic,start"
	const outside = "--answer=published:blog/web:TCP/80=outside"
	type turn struct {
		before func(*scene)
		args   []string
	}
	blog := func(args ...string) []string { return append([]string{"-n", "blog"}, args...) }
	shop := func(args ...string) []string { return append([]string{"-n", "shop"}, args...) }

	for name, tt := range map[string]struct {
		open  func(*testing.T) *scene
		turns []turn
	}{
		"containers": {newBlog, []turn{
			{args: blog()},
			{args: []string{"blog/db", "--out", folder}},
			{args: blog(outside, "--out", folder, "--yes")},
			{args: blog(outside, "--yes")},
			{args: blog("--yes")},
			{func(s *scene) { s.dial(call{"default/blog-web", "default/blog-db", 5432}) }, blog()},
			{args: blog("--lookups", "--close-node", "--close", "--yes")},
			{args: blog("--prune")},
			{func(s *scene) { s.start("default/backup"); s.dial(call{"default/backup", "203.0.113.7", 22}) }, []string{"-A"}},
		}},
		"pods": {func(t *testing.T) *scene { return newShop(t, firstVisitor) }, []turn{
			{func(s *scene) { s.start("shop/old", func(w *identity.Workload) { w.Adopted = true }) }, shop()},
			{func(s *scene) { s.apply("alert", chartPolicy) }, shop(accept)},
			{args: shop(accept, "--answer=wide:shop/db=narrow,"+published+"=outside", "--yes")},
			{func(s *scene) { s.dial(call{"shop/api", "203.0.113.7", 25}) }, shop(accept, "--yes")},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			forText, forJSON := tt.open(t), tt.open(t)
			textDir, jsonDir := t.TempDir(), t.TempDir()
			for _, turn := range tt.turns {
				if turn.before != nil {
					turn.before(forText)
					turn.before(forJSON)
				}
				t.Chdir(textDir)
				text := forText.stdout(slices.Concat([]string{"protect"}, turn.args)...)
				t.Chdir(jsonDir)
				document := forJSON.stdout(slices.Concat([]string{"protect", "-o", "json"}, turn.args)...)

				rendered := viewtest.Text(t, cli.Platform{}, document, protect.PrintResult)
				if diff := cmp.Diff(varying.ReplaceAllString(text, "…"), varying.ReplaceAllString(rendered, "…")); diff != "" {
					t.Errorf("protect %q (-text +JSON):\n%s", turn.args, diff)
				}
				expectAdvice(t, text, document)

				if slices.Contains(turn.args, folder) && !strings.Contains(text, "--out '"+folder+"'") {
					t.Errorf("want the folder %q in the next command:\n%s", folder, text)
				}
				if word := clusterWord.FindString(othersText.ReplaceAllString(text, "")); word != "" && name == "containers" {
					t.Errorf("got %q, want the words of a host:\n%s", word, text)
				}
			}
		})
	}
}

// expectAdvice requires that each command in a text is an advice of its JSON, unless it has a placeholder.
func expectAdvice(t *testing.T, text, document string) {
	t.Helper()
	var value any
	if err := json.Unmarshal([]byte(document), &value); err != nil {
		t.Fatal(err)
	}
	all := adviceIn(t, value)
	for _, m := range regexp.MustCompile(`: +((?:bulkhead|docker) [^;\n]*)`).FindAllStringSubmatch(text, -1) {
		hasPlaceholder := strings.Contains(m[1], "CHOICE") || strings.Contains(m[1], "NAME")
		if !hasPlaceholder && !slices.ContainsFunc(all, func(a advice.Advice) bool { return a.Command == m[1] && a.Purpose != "" }) {
			t.Errorf("%q is no advice with a purpose in:\n%s", m[1], document)
		}
	}
}

func TestScriptsKeepStoredNames(t *testing.T) {
	s := newEnforcedBlog(t)
	s.dial(call{"default/blog-web", "default/blog-db", 5432})

	var result protect.Result
	s.check(json.Unmarshal([]byte(s.stdout("protect", "-n", "blog", "-o", "json")), &result))
	d := result.Denials[0]
	if want := "bulkhead allow default/blog-web default/blog-db TCP/5432"; d.Commands[0] != want {
		t.Errorf("got the command %q, want %q", d.Commands[0], want)
	}
	want := advice.Advice{
		Command: "bulkhead allow blog/web blog/db TCP/5432",
		Purpose: advice.Allow,
		Calls:   []advice.Call{{Client: "default/blog-web", Server: "default/blog-db", Protocol: "TCP", Port: 5432}},
	}
	if diff := cmp.Diff(want, d.Advice[0]); diff != "" {
		t.Errorf("the advice differs (-want +got):\n%s", diff)
	}
}

// Records stands in for the protection that the kernel confirms. Each service has been observed for scene.observed, and then
// its daemon was down for scene.down.
func (b backend) Records(ctx context.Context, q api.RecordQuery) (out api.Records, err error) {
	if q.Kind != api.RecordProtection {
		return b.Service.Records(ctx, q)
	}
	s := b.scene
	start := s.now()
	end := start.Add(s.observed)
	modes, err := b.Service.Modes(ctx)
	for _, m := range modes {
		if s.observed > 0 && m.Service != s.notRun {
			open := api.Protection{Status: api.ProtectionOpen}
			out.Protection = append(out.Protection, api.ProtectionPeriod{Time: start, Last: end, Service: m.Service, Mode: m.Mode, Protection: open})
		}
	}
	if s.down > 0 {
		out.Gaps = []api.Gap{{Time: end, Last: end.Add(s.down), Reason: api.GapDown}}
	}
	return out, err
}

func TestTriedIsTheObservedTime(t *testing.T) {
	const day, nightly = 24 * time.Hour, "nightly job"
	for name, tt := range map[string]struct {
		observed, down time.Duration
		want           []string
	}{
		"long enough": {2 * day, 0, []string{"No call was missing in 2 days.", "!" + nightly, "!not observed"}},
		"mostly down": {7 * time.Second, 2 * day, []string{"No call was missing in 7 seconds.", nightly, "not observed for another 2 days"}},
		"no history":  {0, 0, []string{"!No call was missing", nightly}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			s.clock.Store(time.Now().Add(-3 * day).Unix())
			s.protect("", "--yes")
			s.observed, s.down = tt.observed, tt.down
			s.protect("", "", tt.want...)
		})
	}

	t.Run("a job with a newer policy", func(t *testing.T) {
		s := newShop(t)
		s.clock.Store(time.Now().Add(-3 * day).Unix())
		s.protect("", "--yes")
		s.clock.Store(time.Now().Add(-210 * time.Minute).Unix())
		s.start("shop/report", func(w *identity.Workload) { w.Labels["job-name"] = "report-29981875" })
		s.dial(call{"shop/report", "198.51.100.7", 443})
		if out, _ := s.run("", "shop/report", "--accept", s.accept, "--yes"); !strings.Contains(out, "Done.") {
			t.Fatalf("the job got no policy:\n%s", out)
		}

		s.observed, s.notRun = 2*day, "shop/report"
		s.protect("", "", "No call was missing in 3 hours.", nightly, "No run of shop/report was seen")
	})
}
