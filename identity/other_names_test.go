package identity

import (
	"fmt"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// namesIn returns all names that a workload has in an index, sorted.
func namesIn(ix *Index, w Workload) []string {
	ix.Upsert(w)
	published := ix.View().Workload(w.ID)
	return slices.Sorted(slices.Values(append([]string{published.Service.Name}, published.OtherNames()...)))
}

// A workload has the same names on a new node, on one that has stored its former name, and on one that hears of it.
func TestNamesDoNotDependOnTheNode(t *testing.T) {
	for _, e := range launched {
		w := e.workload(0)
		_, owner, _ := e.kind(0)
		former := naming.GeneralName(w.Name, naming.Owner(owner), w.Labels)

		onNew := namesIn(NewIndex("n1"), w)
		if !slices.Contains(onNew, former) || !slices.Contains(onNew, e.service) {
			t.Errorf("%s: got the names %q, want %s and %s among them", w.Name, onNew, former, e.service)
		}

		upgraded := NewIndex("n2")
		upgraded.Remember([]Remembered{{Namespace: "shop", Name: former, Labels: w.Labels, Unmerged: true}})
		onUpgraded := namesIn(upgraded, w)
		onPeer := namesIn(NewIndex("n3"), *upgraded.View().Workload(w.ID))
		for _, got := range [][]string{onUpgraded, onPeer} {
			if !slices.Contains(got, former) || !slices.Contains(got, e.service) {
				t.Errorf("%s: got the names %q under its stored name, want %s and %s among them", w.Name, got, former, e.service)
			}
		}
	}
}

func TestOtherNames(t *testing.T) {
	const job = "com.gitlab.gitlab-runner.job.id=7 " + ContainerLabel + "="
	for _, c := range []struct {
		kind kind
		want []string
	}{
		{podOf("runner-t1zq8abc-project-42-concurrent-0-RUN-build", "", job+"gitlab-project-42-build", hexRuns...),
			[]string{"runner-project-42-concurrent-0-build", "runner-t1zq8abc-project-42-concurrent-0-" + hexRuns[0] + "-build"}},
		{jobOf("migrate-RUN", "", hookRuns...), []string{"migrate-3f9a2c1-presync"}},
		{podOf("build-RUN-compile-1830446271", "build-RUN", "workflows.argoproj.io/workflow=build-RUN", "x7k2m"), []string{"build-x7k2m"}},

		// These were merged with other services, which must not pass their permissions on.
		{podOf("db-1001", "", ""), nil},
		{podOf("c-10001-db", "", ""), nil},

		{deployment("web", "app=web"), nil},
		{jobOf("migrate-RUN", ServiceNameLabel+"=migrate", hookRuns...), nil},
	} {
		ix, w := NewIndex("n1"), entry{kind: c.kind}.workload(0)
		ix.Upsert(w)
		if got := ix.View().Workload(w.ID).OtherNames(); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", w.Name, got, c.want)
		}
	}
}

// The stand-in of a job has the names of its latest runs, without those that identify one run.
func TestStandInHasOtherNames(t *testing.T) {
	ix := NewIndex("n1")
	var want []string
	var service Service
	for slot := range maxOtherNames + 2 {
		name := fmt.Sprintf("runner-ab-project-1-concurrent-%d-RUN-build", slot)
		w := entry{kind: podOf(name, "", gitLabJob, hexRuns...)}.workload(0)
		ix.Upsert(w)
		ix.Withdraw(w.ID, w.Source)
		service = w.Service
		want = append(want, fmt.Sprintf("runner-ab-project-1-concurrent-%d-build", slot))
	}
	if got := ix.View().StandIn(service).OtherNames(); !slices.Equal(got, want[2:]) {
		t.Errorf("got %q, want %q", got, want[2:])
	}
}
