package cluster

import (
	"log/slog"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/alerting"
	"github.com/bulkhead-firewall/bulkhead/internal/node/auditing"
	"github.com/bulkhead-firewall/bulkhead/internal/node/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
)

// testMember returns a member that has not joined, on a node without workloads.
func testMember(t *testing.T, name string) *Member {
	t.Helper()
	db, err := store.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	cfg := &config.Config{Node: name, Cluster: &config.Cluster{Name: "test", Grace: time.Hour}}
	log, index := slog.New(slog.DiscardHandler), identity.NewIndex(name)
	state := desired.New(desired.Options{Config: cfg, Log: log, Now: time.Now, Index: index})
	return New(Options{
		Config: cfg, Log: log, Now: time.Now, Store: db, Index: index, Health: health.New(log),
		Alerts:  &alerting.Pipeline{Dispatcher: alert.NewDispatcher(nil, nil, nil)}, // not running: alerts stay queued
		Audit:   auditing.New(auditing.Options{Config: cfg, Now: time.Now, Store: db, Health: health.New(log)}),
		Desired: state, Hub: fanout.New(name, nil),
		Dataplane: dataplane.New(dataplane.Options{Config: cfg, Log: log, Index: index, Desired: state}),
		Observer:  observe.New(observe.Options{Config: cfg, Now: time.Now, Index: index}),
	})
}
