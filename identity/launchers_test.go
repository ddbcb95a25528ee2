package identity

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

var (
	hookRuns  = []string{"3f9a2c1-presync-1798849500", "be01d7e-presync-1798853100", "7041190-presync-1798860300"}
	taskRuns  = []string{"7", "98", "10234"}
	hexRuns   = []string{"0a1b2c3d4e5f6071", "ffe2d3c4b5a69788", "9182736455463728"}
	slotRuns  = []string{"0-" + hexRuns[0], "1-" + hexRuns[1], "12-" + hexRuns[2]}
	gitLabJob = "com.gitlab.gitlab-runner.job.id=RUN com.gitlab.gitlab-runner.job.ref=main com.gitlab.gitlab-runner.managed=true"
)

// hashed gives a container the name that newer runners of Gitea derive from its parts.
func hashed(k kind, suffix string) kind {
	shorten := func(name string) string {
		return fmt.Sprintf("%s-%x", strings.Trim(name[:min(len(name), runnersCut)], "-"), sha256.Sum256([]byte(name)))
	}
	return func(run int) (string, Owner, Labels) {
		name, owner, l := k(run)
		if name = shorten(name); suffix != "" {
			name = shorten(name + suffix)
		}
		return name, owner, l
	}
}

// launched has workloads in the formats of the tools' sources, and their services.
var launched = []entry{
	{kind: jobOf("migrate-RUN", "", hookRuns...), service: "migrate"},
	{kind: jobOf("migrate-RUN", "app=shop", hookRuns...), service: "migrate"},
	{kind: jobOf("seedRUN", "", hookRuns...), service: "seed"},
	{kind: jobOf("db-2-RUN", "", "1.2.3-postsync-1798849500", "v1.10.0-postsync-1798853100", "2.0.0-r-syncfail-1798860300"), service: "db-2"},
	{kind: podOf("check-RUN", "", "", hookRuns...), service: "check"},
	{kind: podOf("deploy-RUN-main-1837465020", "deploy-RUN", "workflows.argoproj.io/workflow=deploy-RUN", "7", "8", "123"), service: "deploy"},
	{kind: podOf("build-RUN-fetch-pod", "build-RUN-fetch", naming.PipelineRunLabel+"=build-RUN", "7", "8", "123"), service: "build-fetch"},
	{kind: podOf("integrationRUNRUN-verify-pod", "integrationRUNRUN-verify", naming.PipelineRunLabel+"=integration-x7k2p tekton.dev/pipelineTask=verify",
		hexRuns...), service: "integration-verify"},
	{kind: podOf("runner-zxwgkjap-project-12-concurrent-RUN-build", "", gitLabJob, slotRuns...), service: "gitlab-project-12-build"},
	{kind: podOf("runner-t1-abcd-project-40012-concurrent-RUN-postgres-0", "", gitLabJob, slotRuns...), service: "gitlab-project-40012-postgres"},
	{kind: podOf("runner-zxwgkjap-project-12-concurrent-RUN", "", "job.runner.gitlab.com/pod=a", "0-k3uaawie", "1-abcdefgh", "0x7k2p"),
		service: "gitlab-project-12-build"},
	{kind: podOf("GITEA-ACTIONS-TASK-RUN_WORKFLOW-ci_JOB-build", "", "", taskRuns...), service: "gitea-actions-ci-build"},
	{kind: podOf("GITEA-ACTIONS-TASK-RUN-WORKFLOW-ci-JOB-build_postgres", "", "", taskRuns...), service: "gitea-actions-ci-build-postgres"},
	{kind: hashed(podOf("GITEA-ACTIONS-TASK-RUN-WORKFLOW-ci-JOB-build", "", "", taskRuns...), ""), service: "gitea-actions-ci-build"},
	{kind: hashed(podOf("GITEA-ACTIONS-TASK-RUN-WORKFLOW-ci-JOB-build", "", "", taskRuns...), "-redis"), service: "gitea-actions-ci-build"},
	{kind: hashed(podOf("GITEA-ACTIONS-TASK-RUN-WORKFLOW-Build-and-Push-Docker-Image-JOB-build", "", "", taskRuns...), ""),
		service: "gitea-actions-build-and-push-docker-image"},
	{kind: podOf("FORGEJO-ACTIONS-TASK-7_WORKFLOW-RUNRUNRUNRUN_JOB-test", "", "", hexRuns...), service: "forgejo-actions-test"},
	{kind: podOf("RUNRUN_node20_3f9a2c", "", "", hexRuns...), service: "github-actions-node20"},
	{kind: podOf("alpine319_RUN", "", "0c41e9=", "3f9a2c", "be01d7", "704119"), service: "github-actions-alpine319"},
	{kind: podOf("linux-b9q4z-runner-RUN", "linux-b9q4z-runner-RUN", "actions.github.com/scale-set-name=linux "+hash+"=5c687494d"), service: "linux-runner"},
	{kind: podOf("linux-b9q4z-runner-RUN-workflow", "", "runner-pod=linux-b9q4z-runner-RUN"), service: "linux-runner-workflow"},
	{kind: podOf("linux-b9q4z-RUN", "linux-b9q4z-RUN", "runner-deployment-name=linux "+hash+"=5c687494d"), service: "linux"},
}

func TestRunsOfToolsAreOneService(t *testing.T) {
	for _, e := range launched {
		ix := NewIndex("n1")
		for run := range 3 {
			w := e.workload(run)
			if w.Service.Name != e.service {
				t.Errorf("%s: got the service %s, want %s", w.Name, w.Service.Name, e.service)
			}
			if x := ix.View().Selectors("shop", nil); run > 0 && !selects(t, x.Native(w.Service), w.NativeLabels()) {
				t.Errorf("%s: the selector of the earlier runs, %s, does not match it", w.Name, selectorText(t, x.Native(w.Service)))
			}
			ix.Upsert(w)
			if doubt := ix.View().Selectors("shop", nil).Doubt(w.Service); doubt != "" || !ix.Remembered(w.Service).Runs {
				t.Errorf("%s: got the doubt %q, want a job without one", w.Name, doubt)
			}
		}
	}
}

// Policies select these names, so they must not change even where no node remembers them.
func TestLastingNamesDoNotChange(t *testing.T) {
	for _, e := range []entry{
		{kind: jobOf("migrate--presync-1798849500", ""), service: "migrate--presync"},
		{kind: cronJob("tenant-1234567-sync", ""), service: "tenant-1234567-sync"},
		{kind: podOf("flow-RUN-main-1837465020", "flow-RUN", "workflows.argoproj.io/workflow=flow-RUN", hookRuns...), service: "flow-presync"},
		{kind: podOf("deploy-prod-fetch-pod", "deploy-prod-fetch", naming.PipelineRunLabel+"=deploy-prod"), service: "deploy-prod-fetch"},
		{kind: podOf("GITEA-ACTIONS-TASK-RUN_WORKFLOW-ci_JOB-build", "", "app=ci"), service: "ci"},
		{kind: podOf("cache_3f9a2c", "", ""), service: "cache_3f9a2c"},
		{kind: deployment("linux-large-runner", ""), service: "linux-large-runner"},
	} {
		if w := e.workload(0); w.Service.Name != e.service {
			t.Errorf("%s: got the service %s, want %s", w.Name, w.Service.Name, e.service)
		}
	}
}

// A workload keeps the name that an earlier release stored, in whichever order the two reach the index. Rules that are
// generated for that name cover the later runs.
func TestStoredRunKeepsItsName(t *testing.T) {
	for _, e := range launched {
		for _, storedFirst := range []bool{true, false} {
			w, next := e.workload(0), e.workload(1)
			_, owner, _ := e.kind(0)
			stored := Service{"shop", naming.GeneralName(w.Name, naming.Owner(owner), w.Labels)}
			ix := NewIndex("n1")
			if !storedFirst {
				ix.Upsert(w)
			}
			ix.Remember([]Remembered{{Namespace: "shop", Name: stored.Name, Labels: w.Labels, Unmerged: true}})
			if storedFirst {
				ix.Upsert(w)
			}

			if got := ix.View().Workload(w.ID).Service; got != stored {
				t.Errorf("%s: got the service %s, want %s", w.Name, got, stored)
			}
			if s := ix.View().NativeSelectorOf(stored, nil); !selects(t, s, next.NativeLabels()) {
				t.Errorf("%s: the selector %s does not match the next run", w.Name, selectorText(t, s))
			}
		}
	}
}

func TestStoredRunThatHasEndedCoversTheNext(t *testing.T) {
	const name, label = "GITEA-ACTIONS-TASK-3_WORKFLOW-ci_JOB-build", "bulkhead.dev/container"
	ix, stored := NewIndex("n1"), Service{"shop", name}
	ix.Remember([]Remembered{{Namespace: "shop", Name: name, Labels: Labels{label: name}, Unmerged: true}})
	next := podOf("GITEA-ACTIONS-TASK-RUN_WORKFLOW-ci_JOB-build", "", label+"=gitea-actions-ci-build", taskRuns...).workload(0)
	if s := ix.View().NativeSelectorOf(stored, nil); !selects(t, s, next.NativeLabels()) {
		t.Errorf("the selector %s does not match the next run", selectorText(t, s))
	}
	if job, certain := ix.View().RunOf(stored); job != next.Service.Name || !certain {
		t.Errorf("got a run of %q, certain: %t; want one of %s", job, certain, next.Service.Name)
	}
}

// The label of a container must keep its value too, although the stored name was derived with that label.
func TestStoredContainerKeepsItsLabel(t *testing.T) {
	const label = "bulkhead.dev/container"
	k := podOf("runner-ab-project-1-concurrent-0-RUN-db-0", "", "com.gitlab.gitlab-runner.job.id=RUN", hexRuns...)
	first, next := k.workload(0), k.workload(1)
	value := naming.GeneralName(first.Name, naming.Owner(Owner{}), first.Labels)
	first.Labels[label] = value
	stored := naming.GeneralName(first.Name, naming.Owner(Owner{}), first.Labels)

	ix := NewIndex("n1")
	ix.Remember([]Remembered{{Namespace: "shop", Name: stored, Labels: first.Labels, Unmerged: true}})
	next.Labels[label] = ix.KeptService(&next).Name
	ix.Upsert(next)
	if got := ix.View().Workload(next.ID); got.Service.Name != stored || got.Labels[label] != value {
		t.Errorf("got the service %s with the label %s, want %s with %s", got.Service.Name, got.Labels[label], stored, value)
	}
}

func TestNamesSuggestRuns(t *testing.T) {
	for _, e := range []entry{
		{kind: podOf("job-RUN-test", "", "", "17", "18"), service: "job-test"},
		{kind: podOf("ci_buildRUN", "", "", "17", "18"), service: "ci-build"},
		{kind: jobOf("seed-RUN-eu", "", "3f9a2c1", "be01d7e"), service: "seed-eu"},
		{kind: podOf("shardRUN", "", "", "1", "2")},
		{kind: podOf("db-RUN-eu", "", "app=db-RUN-eu", "17", "18")},
		{kind: deployment("c-RUN-db", "", "10001", "10003")},
		{kind: jobOf("c-RUN-backup-29800980", "", "10001", "10003")},
		{kind: podOf("runner-ab-project-RUN-concurrent-0-abcdefgh", "", "", "12", "13")},
	} {
		ix := NewIndex("n1")
		first, second := e.workload(0), e.workload(1)
		first.Addrs, second.Addrs = []netip.Addr{netip.MustParseAddr("10.88.0.2")}, []netip.Addr{netip.MustParseAddr("10.88.0.3")}
		want := func(when, want string) {
			if got, certain := ix.View().RunOf(second.Service); got != want || certain {
				t.Errorf("%s, %s: got a run of %q, certain: %t; want %q", second.Name, when, got, certain, want)
			}
		}
		ix.Upsert(first)
		ix.Upsert(second)
		want("while both run", "")
		ix.Withdraw(first.ID, SourceCNI)
		want("after the first has ended", e.service)
		ix.Forget([]Service{first.Service})
		want("after it is forgotten", "")
	}
}

// runnersCut is the length to which newer runners of Gitea cut a name.
const runnersCut = 63
