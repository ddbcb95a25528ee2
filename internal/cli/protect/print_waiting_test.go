package protect

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// TestSharedReasons has the state after an installation: the Deployments need a restart, and no CronJob has run.
func TestSharedReasons(t *testing.T) {
	facts := &rollout.Facts{}
	report := &rollout.Report{}
	for i := range 40 {
		name := fmt.Sprint("shop/service-", i)
		facts.Modes = append(facts.Modes, api.ServiceMode{Service: name})
		facts.Workloads = append(facts.Workloads, api.Workload{Service: name, Labels: map[string]string{"pod-template-hash": "x"}})
		b := rollout.Blocker{Risk: rollout.RiskStart, Reason: "no start", Remedies: restarting(facts.Restart(name, true)[0])}
		if i < 3 {
			b = rollout.Blocker{Risk: rollout.RiskJob, Reason: "no job", Remedies: restarting("create " + name)}
		}
		report.Services = append(report.Services, &rollout.Service{Name: name, Blockers: []rollout.Blocker{b}})
	}

	for _, details := range []bool{false, true} {
		var out strings.Builder
		env := cli.NewEnv(nil, &out, &out)
		env.Output = "table"
		o := &rollout.Options{Scope: command.Protect().In("shop"), Kubernetes: true}
		report.Restarts = nil
		r := &run{env: env, Run: &rollout.Run{Opts: o, Facts: facts, Report: report}}
		r.planRestarts(t.Context())
		r.conclude()
		printResult(cli.NewView(&out, cli.Platform{}, details), r.result())

		for text, want := range map[string]int{
			"no start": 1, "no job": 1, "run: create ": 3, "rollout restart": 1, " deployment/": 37,
			"\nNext: bulkhead protect -n shop\n": 1,
		} {
			if got := strings.Count(out.String(), text); got != want {
				t.Errorf("got %q %d times, want %d:\n%s", text, got, want, &out)
			}
		}
		if rows := strings.Count(out.String(), "\n") + out.Len()/80; !details && rows > 48 {
			t.Errorf("got up to %d rows, want at most 48:\n%s", rows, &out)
		}
	}
}

func restarting(line string) rollout.Remedies {
	return rollout.Remedies{Commands: []string{line}, Advice: []advice.Advice{{Command: line, Purpose: advice.Restart}}}
}
