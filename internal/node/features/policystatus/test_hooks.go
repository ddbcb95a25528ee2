package policystatus

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/features/shadow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/kubesync"
)

// Round stores the outdated statuses in objects, as a round at that time would, and returns their names in order.
func (w *Writer) Round(objects []kubesync.NativeObject, counts *shadow.Counts, now time.Time) (names []string) {
	for _, u := range w.updates(objects, newFacts(counts, state.NewTable(w.desired.Snapshot(), nil), now)) {
		names, u.object.Status, w.written[u.object.Reference] = append(names, u.object.Name), u.status, now
	}
	return names
}
