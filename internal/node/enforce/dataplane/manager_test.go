package dataplane

import (
	"errors"
	"regexp"
	"runtime"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/netsetup"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env/envtest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// testManager returns a manager that has not opened the kernel, with the given policies active.
func testManager(t *testing.T, policies ...string) *Manager {
	t.Helper()
	e := envtest.New(t, time.Now)
	dp := New(e, hostnet.New(e), desired.New(e), netsetup.New(e))
	dp.Connect(Hooks{
		Flow:       func(string, flow.Record) {},
		Changed:    func(string) {},
		Reconciled: func(string) {},
		Listed:     func(string) (inInventory, inAPI bool) { return false, false },
	})
	dp.desired.Connect(desired.Hooks{
		Dataplane:  dp,
		Replicator: singleNode{},
		NodeSees:   dp.NodeSees,
		Edges:      func() []flow.Edge { return nil },
		Overridden: func() map[store.PolicyRef]policy.Policy { return nil },
		Applied:    func(*desired.Plan, time.Time, int) {},
	})

	for _, text := range policies {
		applyPolicy(t, dp.desired, text)
	}
	return dp
}

// singleNode replicates nothing.
type singleNode struct{}

func (singleNode) ReplicatedKeys() *gossip.State                  { return nil }
func (singleNode) Prepare(*desired.Plan) ([]gossip.Record, error) { return nil, nil }
func (singleNode) Publish([]gossip.Record)                        {}
func (singleNode) MarkActive([]gossip.Record, bool)               {}

func applyPolicy(t *testing.T, state *desired.State, text string) {
	t.Helper()
	list, err := policy.Parse("test.yaml", []byte(text))
	if err == nil {
		_, err = state.Mirror(func(p *desired.Plan) {
			p.Wanted[store.PolicyRefOf(&list[0])] = desired.Policy{Policy: list[0], From: store.SourceKubernetes}
		})
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestSlowDEL verifies that it is not tampering if the runtime removes a container's interfaces while its DEL is still
// queued.
func TestSlowDEL(t *testing.T) {
	d := testManager(t)
	w := &workload{dp: d, id: "web-1"}
	d.insert(w)
	leaving := func() bool { return tamperOwner{w}.Attachment().Leaving }
	if leaving() {
		t.Error("the workload is leaving without a DEL")
	}
	d.attaching.Lock()
	done := make(chan struct{})
	go func() { defer close(done); d.Remove(t.Context(), w.id, "eth0", "DEL") }()
	wait.For(t, "it goes with its DEL", func() error {
		if !leaving() {
			return errors.New("no DEL explains that the interface went")
		}
		return nil
	})
	d.delete(w) // another DEL was first
	d.attaching.Unlock()
	<-done
}

// A workload whose namespace is gone leaves the table before it leaves the index. A DEL must not return in between.
func TestDELWaitsForARemoval(t *testing.T) {
	d := testManager(t)
	d.index.Upsert(identity.Workload{ID: "web-1", Namespace: "shop", Name: "web-1", Local: true, Source: identity.SourceCNI})
	d.attaching.Lock()
	listed := startDEL(t, d, "web-1")
	d.index.Withdraw("web-1", identity.SourceCNI)
	d.attaching.Unlock()
	if <-listed {
		t.Error("the workload was still listed when its DEL returned")
	}
}

// queuedDEL matches the stack of a goroutine that waits for a lock in Remove.
var queuedDEL = regexp.MustCompile(`sync\.\(\*Mutex\)\.Lock\(.*\n.*\n.*\(\*Manager\)\.Remove\(`)

// startDEL returns once a DEL has ended or waits for its turn. The channel tells whether any workload was listed at its end.
func startDEL(t *testing.T, d *Manager, id string) <-chan bool {
	t.Helper()
	listed := make(chan bool, 1)
	go func() {
		d.Remove(t.Context(), id, "eth0", "DEL")
		listed <- len(d.index.View().Workloads) > 0
	}()
	stacks := make([]byte, 1<<20)
	wait.Until(t, "the DEL ends or waits", func() (any, bool) {
		return "it still runs", len(listed) > 0 || queuedDEL.Match(stacks[:runtime.Stack(stacks, true)])
	})
	return listed
}

// A restarted container keeps its ID. A DEL of its earlier run, known or not, must not remove it.
func TestLateDELSparesTheNextRun(t *testing.T) {
	for _, isKnown := range []bool{false, true} {
		d := testManager(t)
		run := func(cookie uint64) *workload {
			w := d.prepare(store.Workload{ID: "web-1", Namespace: "shop", Name: "web-1", Cookie: cookie, Interfaces: []store.Interface{{Name: "eth0"}}})
			go func() { <-w.ctx.Done(); close(w.done) }() // instead of its routine
			t.Cleanup(func() { w.end(errRemoved) })
			return w
		}
		if isKnown {
			run(1)
		}

		d.attaching.Lock() // the ADD of the next run
		ended := startDEL(t, d, "web-1")
		if isKnown {
			d.dropWorkload(d.lookup("web-1"), "replaced", false)
		}
		next := run(2)
		d.attaching.Unlock()
		if <-ended; d.lookup("web-1") != next {
			t.Errorf("known: %v; the DEL removed a workload that was added after it had arrived", isKnown)
		}
	}
}
