package protect

import (
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

func TestStopsAllPods(t *testing.T) {
	for spec, want := range map[string]bool{
		"{replicas: 1, strategy: {rollingUpdate: {maxUnavailable: 25%, maxSurge: 25%}}}":  true,
		"{replicas: 2, strategy: {rollingUpdate: {maxUnavailable: 25%, maxSurge: 25%}}}":  false,
		"{replicas: 3, strategy: {type: Recreate}}":                                       true,
		"{replicas: 1, strategy: {rollingUpdate: {maxUnavailable: 1, maxSurge: 1}}}":      true,
		"{replicas: 2, strategy: {rollingUpdate: {maxUnavailable: 1, maxSurge: 0}}}":      false,
		"{replicas: 1, strategy: {rollingUpdate: {maxUnavailable: 25%, maxSurge: 0}}}":    true,
		"{replicas: 4, strategy: {rollingUpdate: {maxUnavailable: 100%, maxSurge: 25%}}}": true,
	} {
		var d appsv1.Deployment
		if err := yaml.UnmarshalStrict([]byte(spec), &d.Spec); err != nil {
			t.Fatal(err)
		}
		if got := stopsAllPods(&d); got != want {
			t.Errorf("%s: got %v", spec, got)
		}
	}
}

func TestStatefulSetHasDowntime(t *testing.T) {
	pod := func(name string) api.Workload {
		return api.Workload{Name: name, Service: "shop/db", Labels: map[string]string{appsv1.StatefulSetPodNameLabel: name}}
	}
	r := &run{env: &cli.Env{}, Run: &rollout.Run{Facts: &rollout.Facts{Workloads: []api.Workload{pod("db-0"), pod("db-1")}}}}
	if !r.causesDowntime(t.Context(), "shop/db") {
		t.Error("got no downtime for two pods of a StatefulSet, want downtime")
	}
}

func TestRestartsArePrintedTogether(t *testing.T) {
	f := &rollout.Facts{Workloads: []api.Workload{
		{Name: "a-1", Service: "default/a"},
		{Name: "b-1", Service: "default/b"},
		{Name: "c-1", Service: "default/c"},
		{Name: "c-2", Service: "default/c"},
	}}
	report := &rollout.Report{}
	for _, name := range []string{"default/a", "default/b", "default/c"} {
		f.Modes = append(f.Modes, api.ServiceMode{Service: name})
		blocker := rollout.Blocker{Risk: rollout.RiskStart, Reason: "the start was not seen", Remedies: restarting(f.Restart(name, false)[0])}
		report.Services = append(report.Services, &rollout.Service{Name: name, Blockers: []rollout.Blocker{blocker}})
	}
	var out strings.Builder
	env := cli.NewEnv(nil, &out, &out)
	env.Output = "table"
	r := &run{env: env, Run: &rollout.Run{Opts: &rollout.Options{Scope: command.Protect().Flag("-A")}, Facts: f, Report: report}}
	r.planRestarts(t.Context())
	printResult(cli.NewView(&out, cli.Platform{}, false), r.result())
	const want = `0 of 3 services are enforced, and 3 are waiting.

waiting  default/a, default/b, default/c: the start was not seen
  to accept the risk: bulkhead protect -A --accept start

Wait for the next deployment, or restart them. Note that a restart in place ends open connections, and keeps the files, so calls of a first start stay unseen until you recreate the container.
With downtime:
  run: docker restart a-1 && docker restart b-1 && docker restart c-1
`
	if out.String() != want {
		t.Errorf("got:%swant:%s", &out, want)
	}
}

// composeRun returns a run over shop/app, which Compose can recreate, and shop/db, which it cannot.
func composeRun(out *strings.Builder) *run {
	recreation := func(service string) *api.Recreation {
		return &api.Recreation{Project: "shop", Directory: "/s", Files: []string{"/s/c.yaml"}, Replicas: map[string]int{service: 1}}
	}
	f := &rollout.Facts{Workloads: []api.Workload{
		{Name: "app-1", Service: "shop/app", Restart: "docker restart app-1", Recreation: recreation("app")},
		{Name: "db-1", Service: "shop/db", Restart: "docker restart db-1", Recreation: recreation("db")},
	}}
	f.CheckRecreations(func(r *api.Recreation) bool { return r.Replicas["app"] > 0 })
	env := cli.NewEnv(nil, out, out)
	env.Output = "table"
	return &run{env: env, Run: &rollout.Run{Opts: &rollout.Options{Scope: command.Protect().Flag("-A")}, Facts: f, Report: &rollout.Report{}}}
}

const recreateApp = "docker compose -p shop --project-directory /s -f /s/c.yaml up -d --force-recreate --no-deps -- app"

func TestRestartAdviceHasItsOwnCost(t *testing.T) {
	for service, want := range map[string]string{"shop/app": recreateApp, "shop/db": "docker restart db-1"} {
		r := composeRun(new(strings.Builder))
		r.Report.Restarts = []rollout.Restart{{Service: service, Downtime: true}}
		s := r.result().Summary
		losesData := strings.Contains(s.RestartCost, "data outside volumes")
		if got := s.Restarts[0].Advice[0].Command; got != want || losesData != (want == recreateApp) {
			t.Errorf("%s: got %q with the cost %q, want %q", service, got, s.RestartCost, want)
		}
	}
}

func TestConfirmationNamesServicesThatOnlyRestarted(t *testing.T) {
	var out strings.Builder
	r := composeRun(&out)
	r.Facts.Learning = map[string]api.ServiceLearning{"shop/app": {OnlyRestarted: true}, "shop/db": {OnlyRestarted: true}, "shop/other": {OnlyRestarted: true}}
	r.Report.Services = []*rollout.Service{{Name: "shop/app"}, {Name: "shop/db"}, {Name: "shop/new"}, {Name: "shop/other"}}

	var c Change
	r.addOutlook(&c, []*rollout.Step{{Action: rollout.Enforce, Services: []string{"shop/app", "shop/db", "shop/new"}}})
	printContent(cli.NewView(&out, cli.Platform{}, false), &c)
	if !slices.Equal(c.OnlyRestarted, []string{"shop/app", "shop/db"}) || !strings.Contains(out.String(), "only a restart of shop/app, shop/db was seen") {
		t.Fatalf("got %q and the text:\n%s", c.OnlyRestarted, &out)
	}
	if a := c.Risks[0].Advice; len(a) != 1 || a[0].Command != recreateApp || !slices.Equal(a[0].Services, []string{"shop/app"}) {
		t.Errorf("got the advice %+v, want only that to recreate shop/app", a)
	}
}

func TestIsRollingOut(t *testing.T) {
	const midway = "status: {replicas: 2, updatedReplicas: 1}"
	for object, want := range map[string]bool{
		"{metadata: {generation: 2}, status: {observedGeneration: 2, replicas: 2, updatedReplicas: 2}}": false,
		"{metadata: {generation: 3}, status: {observedGeneration: 2, replicas: 2, updatedReplicas: 2}}": true,
		"{status: {currentNumberScheduled: 3, updatedNumberScheduled: 2}}":                              true,
		"{status: {replicas: 1, updatedReplicas: 1, currentRevision: a, updateRevision: b}}":            true,
		"{" + midway + "}":                                                          true,
		"{spec: {paused: true}, " + midway + "}":                                    false,
		"{spec: {updateStrategy: {type: OnDelete}}, " + midway + "}":                false,
		"{spec: {updateStrategy: {rollingUpdate: {partition: 1}}}, " + midway + "}": false,
	} {
		var c controller
		if err := yaml.UnmarshalStrict([]byte(object), &c); err != nil {
			t.Fatal(err)
		}
		if got := c.isRollingOut(); got != want {
			t.Errorf("%s: got %v", object, got)
		}
	}
}

func TestRestartUnderWayIsNotAdvisedAgain(t *testing.T) {
	var out strings.Builder
	env := cli.NewEnv(nil, &out, &out)
	env.Output = "table"
	report := &rollout.Report{Restarts: []rollout.Restart{{Service: "shop/db", Downtime: true, UnderWay: true}}}
	r := &run{env: env, Run: &rollout.Run{Opts: &rollout.Options{Kubernetes: true}, Facts: &rollout.Facts{}, Report: report}}
	printResult(cli.NewView(&out, cli.Platform{}, false), r.result())
	if got, want := out.String(), "Do not restart shop/db again: Kubernetes has begun to replace the pods.\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
