// Package env has the services of a node that any component may use.
package env

import (
	"log/slog"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/auditing"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
)

// Env is passed to the constructor of each component, followed by the other components that it calls.
type Env struct {
	Config        *config.Config
	Log           *slog.Logger
	Now           func() time.Time
	Store         *store.Store
	Index         *identity.Index
	Alerts        health.Alerter
	Health        *health.Status
	Audit         *auditing.Log
	Hub           *fanout.Hub
	Ledger        *ledger.Ledger // nil on a single node
	NetlinkErrors telemetry.NetlinkErrors
}
