// Package nodetest creates connected components for tests that need neither root nor a running daemon.
package nodetest

import (
	"context"
	"log/slog"
	"net/netip"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// Open returns a node with the default configuration and its state in dir, restored but not running.
func Open(t testing.TB, dir string, now func() time.Time, edits ...func(*config.Config)) *node.Node {
	t.Helper()
	return restore(t, Create(t, dir, now, edits...))
}

// Create is like [Open], but does not restore the components or connect to Kubernetes.
func Create(t testing.TB, dir string, now func() time.Time, edits ...func(*config.Config)) *node.Node {
	t.Helper()
	cfg := config.Default()
	cfg.StateDir = dir
	cfg.PolicyDir = filepath.Join(dir, "policies")
	cfg.InventoryDir = ""
	cfg.AlertLog = ""
	for _, edit := range edits {
		edit(&cfg)
	}
	log := slog.New(slog.DiscardHandler)
	n := node.New(&cfg, log, now)
	n.Protection.Connect(func() state.Report { return confirmAll(n.Desired.Snapshot()) })
	if _, err := store.Recover(n.Store, dir, now(), log); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Store.Close() })
	return n
}

func restore(t testing.TB, n *node.Node) *node.Node {
	t.Helper()
	if err := n.Kubernetes.Open(); err != nil {
		t.Fatal(err)
	}
	if err := n.Restore(); err != nil {
		t.Fatal(err)
	}
	return n
}

// Run runs components until stop is called or the test ends.
func Run(t testing.TB, components ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { routine.All(ctx, components...) })
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// New returns a node with the pods shop/web-1 and shop/cart-1, whose clock the test sets.
func New(t testing.TB, dir string, now *time.Time) *node.Node {
	t.Helper()
	n := Create(t, dir, func() time.Time { return *now })
	for i, app := range []string{"web", "cart"} {
		n.Index.Upsert(identity.Workload{ID: app + "-1", Namespace: "shop", Name: app + "-1", Labels: identity.Labels{"app": app},
			Service: identity.Service{Namespace: "shop", Name: app}, Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 88, 0, byte(2 + i)})},
			Local: true, Source: identity.SourceCNI, Since: *now})
	}
	return restore(t, n)
}

// confirmAll stands in for the dataplane: it reports the desired rules for the workloads of this node.
func confirmAll(s *state.State) state.Report {
	out := state.Report{Workloads: map[string]state.Rules{}}
	for _, w := range s.View.Workloads {
		if s.View.IsHere(w) {
			out.Workloads[state.RulesKey(w)] = state.Rules{Mode: s.ModeOf(resolve.PodPeer(w)), Policies: state.Digest{}.Of(s.Policies.Set, w)}
		}
	}
	return out
}
