package main

import (
	"path/filepath"
	"regexp"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/viewtest"
)

// platformOf returns the words that a command gets from the daemon of a host.
func platformOf(h *liveHost) cli.Platform {
	env, root := cli.NewEnv(nil, nil, nil), &cobra.Command{}
	env.GlobalFlags(root)
	if err := root.PersistentFlags().Set("socket", filepath.Join(h.dir, "s")); err != nil {
		h.t.Fatal(err)
	}
	env.RawClient().Close()
	return env.Platform()
}

// passingTime matches the clock times and durations, which differ between two runs of a command.
var passingTime = regexp.MustCompile(`\d\d:\d\d(:\d\d)?|<?\b(\d+[hms])+\b`)

// checkRendering runs a command that changes nothing in both formats, and compares its text with a rendering of its JSON.
func checkRendering[R any](h *liveHost, line string, print func(cli.View, R)) {
	h.t.Helper()
	got := viewtest.Text(h.t, platformOf(h), h.must(line+" -o json"), print)
	want := h.must(line)
	if passingTime.ReplaceAllString(got, "TIME") != passingTime.ReplaceAllString(want, "TIME") {
		h.t.Errorf("%s: its JSON prints as\n%s\nbut its text is\n%s", line, got, want)
	}
}
