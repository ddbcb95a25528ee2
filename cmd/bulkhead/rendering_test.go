package main

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/nodecmd"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/policycmd"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/viewtest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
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

func TestReportsRenderTheirJSON(t *testing.T) {
	t.Parallel()
	for _, compose := range []bool{false, true} {
		t.Run(fmt.Sprint("compose=", compose), func(t *testing.T) {
			t.Parallel()
			h := hostInAllStates(t, compose)
			nodetest.Run(t, h.node.Alerting.Run, h.node.History.Run)
			h.must("mode shop/hub enforce --yes")
			h.must("mode --all learn --yes")

			checkRendering(h, "status", nodecmd.PrintStatus)
			for _, scope := range []string{"-A", "-n shop", "shop/hub", "shop/between"} {
				checkRendering(h, "exposure "+scope, policycmd.PrintExposure)
			}
			checkRendering(h, "exposure shop/hub --since 1h", policycmd.PrintPastExposure)
		})
	}
}

// "protect -A" leaves out kube-system, so it cannot remove the excess of a service there.
func TestExposureAdvisesNoStepThatSkipsItsService(t *testing.T) {
	t.Parallel()
	h := newLiveHost(t, false)
	h.start("kube-system/dns")
	h.start("kube-system/agent")
	h.call(flow.NewConnection, "kube-system/agent", "kube-system/dns")

	for scope, want := range map[string]string{"-A": "", "-n kube-system": "bulkhead protect -n kube-system"} {
		var r policycmd.ExposureResult
		if err := json.Unmarshal([]byte(h.must("exposure -o json "+scope)), &r); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, step := range r.NextSteps {
			got = append(got, step.Advice[0].Command)
		}
		if r.WithExcess != 2 || strings.Join(got, "; ") != want {
			t.Errorf("exposure %s: got %d services with excess and the advice %q, want 2 and %q", scope, r.WithExcess, got, want)
		}
	}
}
