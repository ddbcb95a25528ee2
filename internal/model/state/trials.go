package state

import (
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// Trials returns the trials that are running at a time, ordered by service.
func (snap *Policies) Trials(now time.Time) []api.Trial {
	until := map[string]time.Time{}
	for _, e := range snap.Expiries[snap.Ended(now):] {
		if e.Trial != "" {
			until[e.Trial] = e.At // Expiries is sorted by time, so the latest expiry of a trial wins
		}
	}
	var out []api.Trial
	for _, service := range slices.Sorted(maps.Keys(until)) {
		out = append(out, api.Trial{Service: service, Until: until[service]})
	}
	return out
}
