package alerting

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// alertsEvery is the interval at which alerts are stored, and so how much of their counts a crash can lose.
const alertsEvery = time.Second

// restoreAlerts loads earlier alerts so that they are not sent again.
func (am *Manager) restoreAlerts() {
	list, err := am.store.Alerts()
	if err != nil {
		am.log.Error("alerts lost", "err", err)
	}
	am.alerts.List.Restore(list)
	am.addToLedger(list, nil)
	for _, r := range list {
		if s, err := identity.ParseService(r.Alert.Client.Service); err == nil && r.Alert.Kind == alert.Spoof {
			am.dataplane.AddForeignSender(s)
		}
	}
}

// routineAlerts writes alerts until ctx ends.
func (am *Manager) routineAlerts(ctx context.Context) {
	_ = routine.Every(ctx, alertsEvery, func() {
		am.Reevaluate()
		am.forgetChanges()
		am.endAcknowledgedQuarantines(ctx)
		am.StoreAlerts()
	})
}

// StoreAlerts writes the alerts that have changed, and exchanges alerts with the ledger.
func (am *Manager) StoreAlerts() {
	am.storing.Lock()
	defer am.storing.Unlock()
	changed, removed := am.alerts.List.Changes()
	am.addToLedger(changed, removed)
	am.inherit()
	err := am.store.PutAlerts(changed, removed)
	if err != nil {
		am.alerts.List.Redo(changed, removed)
	}
	am.health.WarnIf("alerts", err != nil, "alerts are not stored: %v", err)
}

// storeResponses writes the active responses so that the next daemon can end them.
func (am *Manager) storeResponses() {
	raw, err := json.Marshal(am.responses.active)
	if err == nil && string(raw) == am.responses.stored {
		return
	}
	if err == nil {
		err = store.PutValue(am.store, store.Responses, json.RawMessage(raw))
	}
	if err != nil {
		am.log.Error("responses not stored: a restart ends quarantines, and leaves modes as they are", "err", err)
		return
	}
	am.responses.stored = string(raw)
}

// restoreResponses brings quarantines back before any workload gets its rules.
func (am *Manager) restoreResponses() {
	am.responses.seen = map[string]time.Time{}
	err := store.ReadValue(am.store, store.Responses, &am.responses.active)
	if err != nil {
		am.log.Error("responses are forgotten", "err", fmt.Errorf("read responses: %w", err))
	}
	for _, r := range am.responses.active {
		if r.Do != config.DoQuarantine {
			continue
		}
		service, _ := identity.ParseService(r.Service)
		if set, err := quarantineSet(service.Namespace, r.Alert, r.Until); err == nil {
			am.desired.Quarantine(r.Workload, set)
		}
	}
}
