package identity

import "testing"

func TestNamesMergeOnlyWithEvidence(t *testing.T) {
	const uid = "0b5c7a52-91de-4c3f-8e6a-5d1f00c2a9b7"
	for _, c := range []struct {
		name         string
		owner        Owner
		labels, want string
	}{
		{name: "c-10001-db", want: "c-10001-db"},
		{name: "c-10001-db-2", want: "c-10001-db"},
		{name: "db-10001", labels: "run=db-10001", want: "db-10001"},
		{name: "db-101", want: "db-101"},
		{name: "db-1001", want: "db-1001"},
		{name: "db-1001", labels: "bulkhead.dev/container=db-1001", want: "db-1001"},
		{name: "db-1001", labels: "app=db", want: "db"},
		{name: "db-1001", owner: Owner{"StatefulSet", "db"}, want: "db"},
		{name: "db-12", want: "db"},
		{name: "db-24567", want: "db-24567"},
		{name: "db-24567", labels: "bulkhead.dev/container=db-24567 team=a", want: "db-24567"},
		{name: "t-3f9a2c1-db", want: "t-3f9a2c1-db"},
		{name: "t-" + uid + "-db", want: "t-" + uid + "-db"},
		{name: "api-v1.2.3", want: "api-v1.2.3"},
		{name: "x", labels: "app=db @instance=c-10001", want: "c-10001-db"},

		{name: "build-10001-test", labels: "ci.example.job.id=10001", want: "build-test"},
		{name: "sync-10001-main", owner: Owner{"Workflow", "sync-10001"}, want: "sync"},
		{name: uid + ".smoke.1-2tsl7", owner: Owner{"Job", uid + ".smoke.1"}, want: "analysis-smoke"},
		{name: uid + ".load.12-2tsl7", labels: "job-name=" + uid + ".load.12", want: "analysis-load"},
	} {
		if got := ServiceOfPod("shop", c.name, c.owner, parseLabels(c.labels, ""), nil).Name; got != c.want {
			t.Errorf("%s with labels %q: got service %s, want %s", c.name, c.labels, got, c.want)
		}
	}
}

func TestMergedServiceIsKept(t *testing.T) {
	merged := Remembered{Namespace: "shop", Name: "c-db", Runs: true}
	for name, c := range map[string]struct {
		stored       []Remembered
		labels, want string
	}{
		"merged by v0.5.0":        {[]Remembered{merged}, "", "c-db"},
		"separated by the user":   {[]Remembered{merged}, ServiceNameLabel + "=one", "one"},
		"an ordinary service":     {[]Remembered{{Namespace: "shop", Name: "c-db"}}, "", "c-10001-db"},
		"runs of this release":    {[]Remembered{{Namespace: "shop", Name: "c-db", Runs: true, Unmerged: true}}, "", "c-10001-db"},
		"a Job":                   {[]Remembered{{Namespace: "shop", Name: "c-db", Runs: true, Varying: []string{"job-name"}}}, "", "c-10001-db"},
		"a name kept from v0.4.0": {[]Remembered{merged, {Namespace: "shop", Name: "c-10001-db", Successor: "c-db"}}, "", "c-10001-db"},
	} {
		t.Run(name, func(t *testing.T) {
			w := podOf("c-10001-db", "", c.labels).workload(0)
			stored := c.stored
			for start := range 2 {
				ix := NewIndex("n1")
				ix.Remember(stored)
				ix.Upsert(w)
				got := ix.View().Workload(w.ID).Service
				if successor := ix.Remembered(got).Successor; got.Name != c.want || successor != "" {
					t.Errorf("start %d: got %s with successor %q, want %s without one", start, got.Name, successor, c.want)
				}

				stored = nil
				for _, r := range ix.Services() {
					stored = append(stored, *r)
				}
			}
		})
	}

	t.Run("a final number", func(t *testing.T) {
		for unmerged, want := range map[bool]string{false: "db", true: "db-1001"} {
			ix := NewIndex("n1")
			ix.Remember([]Remembered{{Namespace: "shop", Name: "db", Unmerged: unmerged}})
			w := podOf("db-1001", "", "").workload(0)
			ix.Upsert(w)
			if got := ix.View().Workload(w.ID).Service.Name; got != want {
				t.Errorf("db was first stored by this release: %t: got %s, want %s", unmerged, got, want)
			}
		}
	})

	t.Run("reported before the store is read", func(t *testing.T) {
		ix := NewIndex("n1")
		w := podOf("c-10001-db", "", "").workload(0)
		ix.Upsert(w)
		ix.Remember([]Remembered{merged})
		if got := ix.View().Workload(w.ID).Service.Name; got != "c-db" {
			t.Errorf("got %s, want c-db", got)
		}
	})
}
