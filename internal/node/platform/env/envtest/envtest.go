// Package envtest creates the shared services for the internal tests of a component. Those cannot import nodetest,
// which imports the component.
package envtest

import (
	"log/slog"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/auditing"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
)

// New returns the services of a node with the default configuration and an empty store. Logs and alerts are discarded.
func New(t testing.TB, now func() time.Time, edits ...func(*config.Config)) env.Env {
	t.Helper()
	cfg := config.Default()
	cfg.StateDir, cfg.PolicyDir, cfg.InventoryDir, cfg.AlertLog = t.TempDir(), t.TempDir(), "", ""
	for _, edit := range edits {
		edit(&cfg)
	}

	log := slog.New(slog.DiscardHandler)
	e := env.Env{Config: &cfg, Log: log, Now: now, Store: &store.Store{}, Index: identity.NewIndex(cfg.Node), Alerts: discard{},
		Health: health.New(log), Hub: fanout.New(cfg.Node, nil), NetlinkErrors: telemetry.NewNetlinkErrors()}
	e.Index.SetLabelOrder(cfg.LabelOrder)
	e.Index.SetBuiltIns(cfg.AllowNode, cfg.AllowDNS)
	e.Audit = auditing.New(&cfg, now, e.Store, e.Health)

	if _, err := store.Recover(e.Store, cfg.StateDir, now(), log); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = e.Store.Close() })
	return e
}

type discard struct{}

func (discard) Send(alert.Alert) {}
