package desired

import (
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// storeModeLabels stores the modes from Namespace labels for a start without the API server. The cached Namespaces are
// not enough: if a label has an invalid value, its previous value stays in effect, and the Namespace does not contain it.
func (st *State) storeModeLabels(labels state.Labels) {
	err := store.PutValue(st.store, store.ModeLabels, labels)
	st.health.WarnIf("mode labels", err != nil,
		"the mode labels are active but not stored, so a restart during an API outage would use older ones: %v", err)
}
