// Package nodetest creates connected components for tests that need neither root nor a running daemon.
package nodetest

import (
	"log/slog"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
)

// New is a daemon without kernel and socket, whose clock the test sets: Run's first half.
func New(t *testing.T, dir string, now *time.Time) *node.Node {
	t.Helper()
	d := open(t, dir, config.Default(), func() time.Time { return *now })
	for i, name := range []string{"web-1", "cart-1"} {
		app := strings.TrimSuffix(name, "-1")
		d.Index.Upsert(identity.Workload{ID: name, Namespace: "shop", Name: name, Labels: identity.Labels{"app": app},
			Service: identity.Service{Namespace: "shop", Name: app}, Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 88, 0, byte(2 + i)})},
			Local: true, Source: identity.SourceCNI, Since: *now})
	}
	if err := d.Restore(); err != nil {
		t.Fatal(err)
	}
	return d
}

func open(t *testing.T, dir string, cfg config.Config, now func() time.Time) *node.Node {
	t.Helper()
	cfg.StateDir, cfg.PolicyDir, cfg.InventoryDir, cfg.AlertLog = dir, filepath.Join(dir, "policies"), "", ""
	d := node.New(&cfg, slog.New(slog.DiscardHandler), now)
	d.Protection.Connect(func() state.Report { return confirmAll(d.Desired.Snapshot()) })
	if _, err := store.Recover(d.Store, dir, now(), slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Store.Close() })
	return d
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
