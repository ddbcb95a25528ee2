package alerting

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/alert"
)

// ModeResponder returns a function that does one round of [Manager.RunModeResponses] for the given alerts.
func ModeResponder(am *Manager) func(context.Context, ...alert.Alert) {
	memory := am.newModeResponses()
	return func(ctx context.Context, list ...alert.Alert) {
		am.endModes(ctx)
		am.beginModes(ctx, memory, list)
	}
}
