package cli

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// LiftCommand turns the emergency switch off.
const LiftCommand = "bulkhead mode --lift"

// EmergencyText describes an emergency switch that is on.
func EmergencyText(e *api.Emergency) string {
	text := "the emergency switch is on"
	if !e.Since.IsZero() {
		text += fmt.Sprintf(" (for %s, by %s)", Age(e.Since), e.Who)
	}
	text += ": mode learn overrides the declared modes"
	if e.Exceptions > 0 {
		text += ", except for " + Plural(e.Exceptions, "service whose mode was", "services whose modes were") + " set by command since"
	}
	return text
}
