package attach

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

// followNomad adopts and removes the allocations of Nomad's bridge network, which calls no plugin of ours, until ctx ends.
func (h *Handler) followNomad(ctx context.Context) error {
	return routine.Every(ctx, unprotectedEvery, func() {
		err := runtimes.WatchNomad(ctx, func(id string, c runtimes.Change) {
			known := h.dataplane.Lookup(id) != nil
			switch {
			case c == runtimes.Ends && known:
				h.dataplane.Remove(ctx, id, "", "Nomad removed its network")
			case c == runtimes.Starts && !known:
				routine.Wake(h.rescan) // the search for unprotected containers adopts it
			}
		})
		if err != nil {
			h.log.Debug("allocations of Nomad are found only by the periodic search", "err", err)
		}
	})
}
