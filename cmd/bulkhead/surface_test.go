package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// withoutDryRun are the commands that use a daemon and set no policy or mode.
var withoutDryRun = []string{
	// These only read, or write local files.
	"alerts", "alerts show", "audit", "audit verify", "cluster keys list", "cluster status", "doctor", "explain",
	"exposure", "flows", "flows export", "graph", "learn", "names", "policy diff", "policy generate", "policy get",
	"policy handover", "policy history", "policy lint", "policy shadow", "policy simulate", "review", "rules", "status",
	"support-bundle", "top", "trace", "upgrade-check", "workloads",

	// These change containers, alerts, members, keys or learned edges.
	"adopt", "alerts ack", "alerts mute", "cluster forget", "cluster keys install", "cluster keys remove",
	"cluster keys use", "cluster leave", "flows forget", "flows import", "review accept", "review refuse",

	"policy confirm", // keeps a change that is active already
	"ui",             // previews each change on the map
}

func TestChangesHaveDryRun(t *testing.T) {
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		used, _ := usedFlags(cmd)
		want := used&connectionFlags != 0 && !slices.Contains(withoutDryRun, pathOf(cmd))
		if got := cmd.Flags().Lookup("dry-run") != nil; got != want {
			t.Errorf("%s: has --dry-run: %v, want %v; see withoutDryRun", cmd.CommandPath(), got, want)
		}
		for _, child := range cmd.Commands() {
			visit(child)
		}
	}
	visit((&app{&cli.Env{}}).root())
}

func TestGuidesUseListedCommands(t *testing.T) {
	pages, err := filepath.Glob("../../docs/guides/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("no guides: %v", err)
	}
	root := (&app{&cli.Env{}}).root()
	invocation := regexp.MustCompile(`\bbulkhead(?: -n \S+)?((?: [a-z][a-z-]*)+)`)
	for _, page := range append(pages, "../../README.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range invocation.FindAllStringSubmatch(string(text), -1) {
			cmd, _, _ := root.Find(strings.Fields(m[1]))
			if pathOf(cmd) == "flows forget" && strings.HasPrefix(filepath.Base(page), "quickstart-") {
				continue // only this removes what was learned of the sample
			}
			if cmd.HasParent() && !slices.Contains(mainCommands[pathOf(cmd.Parent())], cmd.Name()) {
				t.Errorf("%s uses %q, which --help does not list", page, cmd.CommandPath())
			}
		}
	}
}
