//go:build !race

package dataplane_test

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var (
	ageJobs    = flag.Int("jobs", 8000, "number of uniquely named jobs in TestAge; maps reach their final size after about 4000")
	ageProfile = flag.String("age-profile", "", "`file` for the heap profile at the end of TestAge")
)

const (
	jobsPerBatch = 100
	batchEvery   = 15 * time.Minute
	// alertingFrom is the number of jobs from which every fourth is denied. Shorter runs could not fill the list of
	// alerts in their first half.
	alertingFrom = 40_000
)

// ageNode is a node without a kernel whose components run on the clock of a synctest bubble.
type ageNode struct {
	*node.Node
	t       *testing.T
	dir     string
	db      netip.Addr
	serial  int
	denying bool
}

// TestAge runs uniquely named jobs, here and on other nodes, with connections, DNS names and policy changes. Memory and
// disk must not grow in the second half, and recurring jobs must keep their edges.
func TestAge(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)))
		n := startAgeNode(t, dir)
		recurring := n.runRecurringJobs()
		batches := *ageJobs / jobsPerBatch
		var heap, disk []int64
		for i := 1; i <= batches; i++ {
			n.runBatch()
			if i%(batches/4) == 0 {
				heap, disk = append(heap, liveHeap()), append(disk, n.diskUsage())
				t.Logf("%7d jobs: heap %5.1f MiB, disk %5.1f MiB, %d edges, %d services, %d alerts", i*jobsPerBatch, mib(heap[len(heap)-1]), mib(disk[len(disk)-1]),
					n.Observer.Graph.Stats().Edges, len(n.Index.Services()), len(n.Alerts.List.List()))
			}
		}
		n.writeProfile()
		// The allowance is for maps that reorganize. In a long run, it is less than one map entry for each job.
		if grown, limit := heap[3]-heap[1], int64(384<<10+10**ageJobs); grown > limit {
			t.Errorf("the heap grew by %d bytes in the second half, limit %d", grown, limit)
		}
		if disk[3] > disk[1]+disk[1]/10 {
			t.Errorf("the files grew from %d to %d bytes in the second half", disk[1], disk[3])
		}
		for _, s := range recurring {
			if n.Index.Remembered(s) == nil || !slices.ContainsFunc(n.Observer.Edges(), func(e flow.Edge) bool { return e.Client.Service == s }) {
				t.Errorf("the recurring job %s was forgotten", s)
			}
		}
	})
}

func startAgeNode(t *testing.T, dir string) *ageNode {
	n := &ageNode{Node: nodetest.Open(t, dir, time.Now), t: t, dir: dir, denying: *ageJobs >= alertingFrom}
	nodetest.Run(t, n.Dataplane.ServeSimulated, n.Setup.Run, n.Observer.Run, n.Alerting.Run, n.History.Run)
	n.db = n.nextAddr()
	n.Index.Upsert(identity.Workload{ID: "db", Namespace: "shop", Name: "db", Node: "other", Labels: identity.Labels{"app": "db"},
		Service: identity.Service{Namespace: "shop", Name: "db"}, Addrs: []netip.Addr{n.db}, Source: identity.SourceGossip})
	n.apply(api.ApplyRequest{Mode: "enforce", Services: []string{"locked/*"}, Files: []api.File{{Name: "locked.yaml",
		Data: "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: none, namespace: locked}\nspec: {podSelector: {}, policyTypes: [Egress]}"}}})
	return n
}

// runRecurringJobs runs jobs that must not be mistaken for the unique ones, although two have the same pattern.
func (n *ageNode) runRecurringJobs() (services []identity.Service) {
	nightly := func() identity.Service { return n.runJob("ci", "build-a7", identity.Labels{"app": "build-a7"}) }
	nightly()
	time.Sleep(7 * time.Hour)
	return []identity.Service{
		nightly(),
		n.runJob("ci", "build-a8", identity.Labels{"batch.kubernetes.io/job-name": "build-a8-31557600"}),
		n.runJob("ci", "yearly-report", identity.Labels{"app": "yearly-report"}),
	}
}

func (n *ageNode) runBatch() {
	for i := range jobsPerBatch {
		namespace, name := "ci", fmt.Sprintf("build-a%dx", n.serial)
		if n.denying && i%4 == 0 {
			namespace = "locked"
		}
		n.runJob(namespace, name, jobLabels(name))
		if i%2 == 0 {
			n.runRemoteJob(name)
		}
	}
	for range 8 {
		n.serial++
		n.apply(api.ApplyRequest{Files: []api.File{{Name: "db.yaml", Data: fmt.Sprintf("apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\n"+
			"metadata: {name: db, namespace: shop}\nspec: {podSelector: {}, egress: [{ports: [{port: %d}]}]}", 1+n.serial%60_000)}}})
	}
	time.Sleep(batchEvery)
}

func jobLabels(name string) identity.Labels {
	uid := fmt.Sprintf("%36s", name)
	return identity.Labels{"app": name, "job-name": name, "batch.kubernetes.io/job-name": name, "controller-uid": uid, "batch.kubernetes.io/controller-uid": uid}
}

// nextAddr returns an address that no pod has had, as on nodes that an autoscaler keeps replacing.
func (n *ageNode) nextAddr() netip.Addr {
	n.serial++
	return netip.AddrFrom4([4]byte{10, byte(n.serial >> 16), byte(n.serial >> 8), byte(n.serial)})
}

func (n *ageNode) startPod(namespace, name string, labels identity.Labels) dataplane.Simulated {
	addr := n.nextAddr()
	w := n.Dataplane.AddSimulated(store.Workload{ID: fmt.Sprintf("%064x", n.serial), Cookie: uint64(n.serial), Namespace: namespace, Name: name + "-x7k2p",
		Labels: labels, Since: time.Now(), StartSeen: true, Interfaces: []store.Interface{{Name: "eth0", Addrs: []netip.Addr{addr}}}}, nil, time.Time{})
	if err := n.Dataplane.StoreSimulated(w); err != nil {
		n.t.Fatal(err)
	}
	return w
}

// runJob runs a pod that calls the database and an external host.
func (n *ageNode) runJob(namespace, name string, labels identity.Labels) identity.Service {
	w, outside := n.startPod(namespace, name, labels), netip.MustParseAddr("203.0.113.7")
	defer n.Dataplane.RemoveSimulated(w)
	w.SimulateResponse(flow.Answer{Names: []string{"git.example.com"}, Addrs: []flow.AnswerAddr{{Addr: outside, TTL: time.Minute}}})
	for _, server := range []netip.Addr{n.db, outside, n.db, n.db} { // enough to fill the list of recent flows in the first half
		r := flow.Record{Time: time.Now(), Workload: w.ID(), Event: flow.NewConnection, Direction: policy.Egress, Verdict: policy.Allow,
			Client: w.Record().Interfaces[0].Addrs[0], Server: server, Protocol: identity.TCP, Port: 443, Count: 1}
		if namespace == "locked" {
			r.Event, r.Verdict = flow.Denied, policy.Deny
		}
		n.Dataplane.Report(w.ID(), r)
	}
	n.Observer.Sent(w, dataplane.Volume{From: time.Now().Add(-dataplane.UsageEvery), To: time.Now(), Sent: 1 << 20})
	synctest.Wait()
	return n.Dataplane.ServiceOf(w)
}

// runRemoteJob runs a pod in a namespace of its own on another node.
func (n *ageNode) runRemoteJob(name string) {
	n.Index.Upsert(identity.Workload{ID: name, Namespace: name, Name: "test", Node: "other", Labels: jobLabels(name),
		Service: identity.Service{Namespace: name, Name: "test"}, Addrs: []netip.Addr{n.nextAddr()}, Source: identity.SourceGossip, Since: time.Now()})
	n.Index.Withdraw(name, identity.SourceGossip)
}

func (n *ageNode) apply(r api.ApplyRequest) {
	if _, err := n.Query.Apply(n.t.Context(), r); err != nil {
		n.t.Fatal(err)
	}
}

func (n *ageNode) diskUsage() (bytes int64) {
	err := filepath.Walk(n.dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && info.Name() == "history" {
			return filepath.SkipDir // it grows up to its own limits, which package record tests
		}
		if err == nil && !strings.HasPrefix(info.Name(), "audit") { // the audit log grows until it is rotated
			bytes += 512 * info.Sys().(*syscall.Stat_t).Blocks // bbolt doubles the length of its file ahead of use
		}
		return err
	})
	if err != nil {
		n.t.Fatal(err)
	}
	return bytes
}

func (n *ageNode) writeProfile() {
	if *ageProfile == "" {
		return
	}
	f, err := os.Create(*ageProfile)
	if err == nil {
		err = errors.Join(pprof.WriteHeapProfile(f), f.Close())
	}
	if err != nil {
		n.t.Fatal(err)
	}
}

func liveHeap() int64 {
	for range 3 { // pools and interned strings need further collections
		runtime.GC()
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func mib(bytes int64) float64 { return float64(bytes) / (1 << 20) }
