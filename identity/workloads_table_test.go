package identity

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// kind makes the pod of one run or revision of a workload. The runs 0 and 1 are observed, and run 2 is the next one.
type kind func(run int) (pod string, owner Owner, l Labels)

// entry is a workload with the service and the selectors that it must get.
type entry struct {
	kind
	service string
	native  string // empty: ServiceLabel
	plain   string // for a NetworkPolicy; empty if there is no exact one
}

var (
	suffixes  = []string{"x7k2p", "b9q4z", "mm5tw"}
	revisions = []string{"5c687494d", "6d8f7c9b4", "7f9b8d6c5"}
)

// parseLabels reads "a=b c=d". RUN in a value stands for the text that identifies the run.
func parseLabels(text, run string) Labels {
	out := Labels{}
	for _, field := range strings.Fields(strings.ReplaceAll(text, "@", "app.kubernetes.io/")) {
		key, value, _ := strings.Cut(field, "=")
		out[key] = strings.ReplaceAll(value, "RUN", run)
	}
	return out
}

func deployment(name, text string, runs ...string) kind {
	if runs == nil {
		runs = []string{"1.0.0", "1.0.0", "1.1.0"}
	}
	return func(run int) (string, Owner, Labels) {
		set := strings.ReplaceAll(name, "RUN", runs[run]) + "-" + revisions[run]
		return set + "-" + suffixes[run], Owner{"ReplicaSet", set}, parseLabels(text+" "+hash+"="+revisions[run], runs[run])
	}
}

func jobOf(name, text string, runs ...string) kind {
	if runs == nil {
		runs = suffixes
	}
	return func(run int) (string, Owner, Labels) {
		own := strings.ReplaceAll(name, "RUN", runs[run])
		added := fmt.Sprintf(" job-name=%s %s=%[1]s controller-uid=0b5c7a52-91de-4c3f-8e6a-00000000000%[3]d", own, job, run)
		return own + "-" + suffixes[run], Owner{"Job", own}, parseLabels(text+added, runs[run])
	}
}

func cronJob(name, text string) kind {
	return jobOf(name+"-RUN", text, "29800980", "29802420", "29803860")
}

// podOf makes pods with a custom owner, or without one if owner is empty.
func podOf(name, owner, text string, runs ...string) kind {
	if runs == nil {
		runs = suffixes
	}
	return func(run int) (string, Owner, Labels) {
		var o Owner
		if owner != "" {
			o = Owner{"Custom", strings.ReplaceAll(owner, "RUN", runs[run])}
		}
		return strings.ReplaceAll(name, "RUN", runs[run]), o, parseLabels(text, runs[run])
	}
}

func (k kind) workload(run int) Workload {
	pod, owner, l := k(run)
	l["topology.kubernetes.io/zone"] = fmt.Sprintf("north-%c", 'a'+(len(pod)+run)%3)
	return Workload{
		ID: pod, Namespace: "shop", Name: pod, Labels: l, Service: ServiceOfPod("shop", pod, owner, l, nil),
		Operated: owner.Kind == "Custom", Source: SourceCNI, Since: time.Unix(int64(1000+run), 0),
	}
}

const chart = "@name=shop @instance=prod helm.sh/chart=shop-1.0.0"

// namespaces has model-labelled workloads in the shapes that charts, workflow engines and CI runners create.
var namespaces = map[string][]entry{
	"jobs without labels": {
		{kind: cronJob("backup", ""), service: "backup"},
		{kind: jobOf("migrate", ""), service: "migrate"},
		{deployment("db", "app=db"), "db", "app=db", "app=db"},
	},
	"hooks with the labels of the server": {
		{deployment("prod-shop", chart), "prod-shop", "", "@instance=prod,@name=shop,!job-name"},
		{kind: jobOf("prod-shop-pre-upgrade", chart), service: "prod-shop-pre-upgrade"},
		{kind: cronJob("prod-shop-cleanup", chart), service: "prod-shop-cleanup"},
	},
	"hooks that share a component": {
		{kind: jobOf("prod-hook-create", chart+" @component=hook"), service: "prod-hook-create"},
		{kind: jobOf("prod-hook-delete", chart+" @component=hook"), service: "prod-hook-delete"},
	},
	"jobs with labels of their own": {
		{cronJob("nightly", "app=reports"), "nightly", "app=reports", "app=reports"},
		{jobOf("prod-init-RUN", chart+" @component=init", "1", "2", "3"), "prod-init",
			"@component=init,@instance=prod,@name=shop", "@component=init,@instance=prod,@name=shop"},
	},
	"jobs that are named after a release": {
		{kind: jobOf("schema-RUN", "", "v1.4.2", "v1.5.0", "v2.0.0"), service: "schema"},
		{kind: jobOf("seed-RUN", "", "2026-01-02-15-04-05", "2026-02-03-10-00-59", "2026-03-01-00-00-00"), service: "seed"},
		{kind: jobOf("warm-RUN", "", "k3u9a", "o0d7e", "p4y8u"), service: "warm"},
		{kind: jobOf("load-neo4j", ""), service: "load-neo4j"},
	},
	"servers that differ only in a version": {
		{kind: deployment("web", "app=web version=RUN"), service: "web"},
		{kind: deployment("web-next", "app=web version=RUN", "2.0.0", "2.0.0", "2.1.0"), service: "web-next"},
		{deployment("reviews-v1", "app=reviews version=v1"), "reviews-v1", "app=reviews,version=v1", "app=reviews,version=v1"},
		{deployment("reviews-v2", "app=reviews version=v2"), "reviews-v2", "app=reviews,version=v2", "app=reviews,version=v2"},
	},
	"a component that is named after its software": {
		{deployment("queue", "@name=queue @component=queue"), "queue", "@component=queue,@name=queue", "@component=queue,@name=queue"},
	},
	"shards": {
		{deployment("db-shard0", "app=db shard=0"), "db-shard0", "app=db,shard=0", "app=db,shard=0"},
		{deployment("db-shard1", "app=db shard=1"), "db-shard1", "app=db,shard=1", "app=db,shard=1"},
	},
	"workflows": {
		{kind: podOf("report-RUN-query-1837465020", "report-RUN", "flows.example.io/workflow=report-RUN"), service: "report"},
		{kind: podOf("sync-RUN-main", "sync-RUN", "flows.example.io/workflow=sync-RUN", "1767225600", "1767312000", "1767398400"), service: "sync"},
		{podOf("build-RUN-fetch-pod", "build-RUN-fetch", "ci.example.io/run=build-RUN team=ci"), "build-fetch", "", "team=ci"},
	},
	"tasks without an owner": {
		{podOf("etl-load-RUN", "", "component=worker task_id=load run_id=RUN", "k3u9awie", "abcdefgh", "zzzzzzz1"),
			"etl-load", "", "component=worker,task_id=load"},
		{podOf("etl-clean-RUN", "", "component=worker task_id=clean run_id=RUN", "o0d7ie2m", "p4ya81ue", "a1e3i5ou"),
			"etl-clean", "", "component=worker,task_id=clean"},
	},
	"revisions": {
		{deployment("hello-RUN-deployment", "app=hello-RUN serving.example.io/revision=hello-RUN serving.example.io/service=hello", "00001", "00002", "00003"),
			"hello", "serving.example.io/service=hello", "serving.example.io/service=hello"},
		{deployment("shard-2", "app=shard deployment=shard-2"), "shard-2", "deployment=shard-2", "deployment=shard-2"},
	},
	"instances of an operator": {
		{podOf("db-x7k2p-1", "db-x7k2p", "db.example.io/cluster=db-x7k2p"), "db-x7k2p", "db.example.io/cluster=db-x7k2p", "db.example.io/cluster=db-x7k2p"},
		{podOf("db-b9q4z-1", "db-b9q4z", "db.example.io/cluster=db-b9q4z"), "db-b9q4z", "db.example.io/cluster=db-b9q4z", "db.example.io/cluster=db-b9q4z"},
	},
	"a service that the user names": {
		{podOf("RUN", "", ServiceNameLabel+"=agent", "eager-otter", "calm-heron", "shy-lynx"), "agent", ServiceNameLabel + "=agent", ServiceNameLabel + "=agent"},
	},
}

// Each workload is one service in all runs. Its selectors are the same after one run, after two, and when none is left.
// They match its next run, in another zone, and no other workload.
func TestSelectorsOfWorkloads(t *testing.T) {
	for name, list := range namespaces {
		t.Run(name, func(t *testing.T) {
			ix := NewIndex("n1")
			for run := range 2 {
				for _, e := range list {
					ix.Upsert(e.workload(run))
				}
				checkSelectors(t, ix.View(), list, fmt.Sprint("run ", run))
			}
			for _, w := range ix.View().Workloads {
				ix.Withdraw(w.ID, SourceCNI)
			}
			checkSelectors(t, ix.View(), list, "after the end")
		})
	}
}

func checkSelectors(t *testing.T, v *View, list []entry, when string) {
	t.Helper()
	short := strings.NewReplacer("app.kubernetes.io/", "@")
	for _, e := range list {
		s := Service{"shop", e.service}
		native := v.NativeSelectorOf(s, nil)
		want := e.native
		if want == "" {
			want = ServiceLabel + "=" + e.service
		}
		if got := short.Replace(selectorText(t, native)); got != want {
			t.Errorf("%s: %s: native selector %s, want %s", when, s, got, want)
		}
		plain, exact := v.SelectorOf(s, nil)
		if got := short.Replace(selectorText(t, plain)); exact != (e.plain != "") || exact && got != e.plain {
			t.Errorf("%s: %s: plain selector %s, exact %v, want %q", when, s, got, exact, e.plain)
		}
		for _, other := range list {
			next := other.workload(2)
			if got := selects(t, native, next.NativeLabels()); got != (other.service == e.service) {
				t.Errorf("%s: the selector of %s matches %s of %s: %v", when, s, next.Name, next.Service, got)
			}
		}
	}
}

func selects(t *testing.T, s metav1.LabelSelector, l Labels) bool {
	t.Helper()
	compiled, err := metav1.LabelSelectorAsSelector(&s)
	if err != nil {
		t.Fatal(err)
	}
	return compiled.Matches(labels.Set(l))
}

// A name that may or may not be that of a run is reported. A second such run does not take the labels from the first.
func TestDoubtfulRuns(t *testing.T) {
	ix := NewIndex("n1")
	labelled := jobOf("init-RUN", "app=init", "ab3de", "uvw9x", "qrs7o")
	ix.Upsert(labelled.workload(0))
	ix.Upsert(jobOf("seed-ab3de", "").workload(0))
	first := Service{"shop", "init-ab3de"}
	if doubt := ix.View().Selectors("shop", nil).Doubt(first); doubt != "" {
		t.Errorf("its label covers every run, but: %s", doubt)
	}
	ix.Upsert(labelled.workload(1))
	x := ix.View().Selectors("shop", nil)
	if next := labelled.workload(2); !selects(t, x.Native(first), next.NativeLabels()) {
		t.Errorf("after a second run, %s does not match the third", selectorText(t, x.Native(first)))
	}
	for s, label := range map[Service]string{first: "=init ", {"shop", "seed-ab3de"}: "=seed "} {
		if doubt := x.Doubt(s); !strings.Contains(doubt, ServiceNameLabel+label) {
			t.Errorf("%s: the doubt %q does not name the label to set", s, doubt)
		}
	}
}

// The labels of a changed template replace the remembered ones, even if the old pod is updated last.
func TestChangedLabels(t *testing.T) {
	for name, c := range map[string]struct{ before, after, want string }{
		"renamed": {"app=web release=shop team=a", "@name=web team=a", app + "=web"},
		"added":   {"team=a", "team=a tier=front", "tier=front"},
	} {
		t.Run(name, func(t *testing.T) {
			ix := NewIndex("n1")
			ix.Upsert(deployment("other", "team=a").workload(0))
			old := deployment("web", c.before).workload(0)
			ix.Upsert(old)
			ix.Upsert(deployment("web", c.after).workload(1))
			old.Unready = true
			ix.Upsert(old)
			ix.Withdraw(old.ID, SourceCNI)
			for _, when := range []string{"running", "ended"} {
				got := ix.View().NativeSelectorOf(old.Service, nil)
				if len(got.MatchLabels) > 2 || !strings.Contains(selectorText(t, got), c.want) {
					t.Errorf("%s: got %s, want %s", when, selectorText(t, got), c.want)
				}
				ix.Withdraw(deployment("web", "").workload(1).ID, SourceCNI)
			}
		})
	}
}

// A label that is set on a running pod is not part of its template, so no selector relies on it.
func TestLabelSetAtRuntime(t *testing.T) {
	ix := NewIndex("n1")
	ix.Upsert(deployment("other", "team=a").workload(0))
	w := deployment("web", "team=a").workload(0)
	ix.Upsert(w)
	w.Labels = maps.Clone(w.Labels)
	w.Labels["elected"] = "me"
	ix.Upsert(w)
	if got := selectorText(t, ix.View().NativeSelectorOf(w.Service, nil)); got != ServiceLabel+"=web" {
		t.Errorf("got %s", got)
	}
}

// A run that an earlier version stored as a service keeps that name, and its selector covers the later runs too.
func TestKeptService(t *testing.T) {
	for stored, k := range map[string]kind{
		"report-x7k2p":           podOf("report-RUN-query-1837465020", "report-RUN", ""),
		"load-k3u9aw1e":          podOf("load-RUN", "", "run_id=a", "k3u9aw1e", "o0d7ie2m"),
		"schema-1-2":             jobOf("schema-RUN", "", "1-2-3", "1-3-0"),
		"hello-00001-deployment": deployment("hello-RUN-deployment", "revision=hello-RUN service-id=hello", "00001", "00002"),
	} {
		ix := NewIndex("n1")
		running := k.workload(0)
		ix.Remember([]Remembered{{Namespace: "shop", Name: stored, Labels: running.Labels}})
		next := k.workload(1)
		ix.Upsert(running)
		if got := ix.View().Workload(running.ID).Service.Name; got != stored {
			t.Errorf("%s: the running pod belongs to %s", stored, got)
		}
		ix.Upsert(next)
		if got := ix.View().Workload(next.ID).Service; got != running.Service || got.Name == stored {
			t.Errorf("%s: the next run belongs to %s, want %s", stored, got, running.Service)
		}
		if got := ix.Remembered(Service{"shop", stored}).Successor; got != next.Service.Name {
			t.Errorf("%s: successor %q, want %s", stored, got, next.Service.Name)
		}
	}
}

// The selector of a Service loses the labels of one release and gains that of the installation.
func TestTracksOfChart(t *testing.T) {
	ix := NewIndex("n1")
	ix.Upsert(deployment("prod-shop", chart).workload(0))
	selector := parseLabels("@name=shop helm.sh/chart=shop-1.0.0", "")
	if got := ix.View().Selectors("shop", nil).Tracks(selector); !maps.Equal(got.Selector, Labels{app: "shop", instance: "prod"}) {
		t.Errorf("got %v", got.Selector)
	}
	ix.Upsert(jobOf("prod-shop-hook", chart).workload(0))
	if got := ix.View().Selectors("shop", nil).Tracks(selector); len(got.Services) > 0 {
		t.Errorf("a Job is a track: %v", got.Services)
	}
}

func TestLabelValue(t *testing.T) {
	seen := map[string]bool{}
	long := strings.Repeat("a", 70)
	for _, name := range []string{"web", "a.b_c", "web-", "-web", "ubi8/nginx", "ubi8/httpd", "ünï", long, long + "b"} {
		value := LabelValue(name)
		if !naming.Selectable(value) || seen[value] || naming.Selectable(name) != (value == name) {
			t.Errorf("%q: value %q", name, value)
		}
		seen[value] = true
	}
}

// A node that only hears of an ended service can tell a Job from a renamed Deployment.
func TestPortableLabels(t *testing.T) {
	there := NewIndex("n1")
	for run := range 2 {
		there.Upsert(cronJob("cleanup", "app=web").workload(run))
		there.Upsert(deployment("old", "app=web").workload(run))
	}
	here := NewIndex("n2")
	for _, r := range there.Services() {
		here.Hear(Remembered{Namespace: r.Namespace, Name: r.Name, Labels: r.PortableLabels()})
	}
	renamed := deployment("new", "app=web").workload(0)
	here.Upsert(renamed)
	if got := here.Twins(renamed.Service); len(got) != 1 || got[0].Name != "old" {
		t.Errorf("twins: %v", got)
	}
	if got := selectorText(t, here.View().NativeSelectorOf(Service{"shop", "cleanup"}, nil)); got != ServiceLabel+"=cleanup" {
		t.Errorf("the Job is selected by %s", got)
	}
}

func selectorText(t *testing.T, s metav1.LabelSelector) string {
	t.Helper()
	x, err := metav1.LabelSelectorAsSelector(&s)
	if err != nil {
		t.Fatal(err)
	}
	return x.String()
}
