package policyedit

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestAdd: each file of testdata has a text before and after a rule is added to egress of shop/web.
func TestAdd(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txtar")
	if err != nil || len(files) == 0 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	const rule = "- to:\n  - podSelector: {matchLabels: {app: db}}\n  ports:\n  - {protocol: TCP, port: 5432}\n"
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			a, err := txtar.ParseFile(file)
			if err != nil {
				t.Fatal(err)
			}
			got, err := Add(string(a.Files[0].Data), "NetworkPolicy", "shop", "web", "egress", rule)
			if err != nil {
				got = err.Error() + "\n"
			} else if _, err := policy.Parse("after.yaml", []byte(got)); err != nil {
				t.Error(err)
			}
			if want := string(a.Files[1].Data); got != want {
				t.Errorf("got\n%s\nwant\n%s", got, want)
			}
			windows := func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") }
			if lines, err := Add(windows(string(a.Files[0].Data)), "NetworkPolicy", "shop", "web", "egress", rule); err == nil && lines != windows(got) {
				t.Errorf("with lines of Windows: %q", lines)
			}
		})
	}
}

func TestAddFindsNothing(t *testing.T) {
	for _, text := range []string{"", "a: b", "kind: NetworkPolicy\nmetadata: {name: web}"} {
		if _, err := Add(text, "NetworkPolicy", "shop", "web", "egress", "- {}"); !errors.Is(err, ErrNotFound) {
			t.Errorf("%q: %v", text, err)
		}
	}
	if _, err := Add("a: [", "NetworkPolicy", "shop", "web", "egress", "- {}"); err == nil || !strings.Contains(err.Error(), "line 1") {
		t.Errorf("no YAML: %v", err)
	}
}
