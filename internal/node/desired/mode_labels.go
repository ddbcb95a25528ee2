package desired

import (
	"encoding/json"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
)

// storeModeLabels keeps the valid modes for a start without the API server. The cached Namespaces are not enough,
// because they lack the value that an invalid one has replaced.
func (st *State) storeModeLabels(labels state.Labels) {
	raw, err := json.Marshal(labels)
	if err == nil {
		err = store.PutValue(st.store, store.ModeLabels, raw)
	}
	text := ""
	if err != nil {
		text = fmt.Sprintf("the mode labels are active but not stored, so a restart during an API outage would use older ones: %v", err)
	}
	st.health.Warn("mode labels", text)
}
