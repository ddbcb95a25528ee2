package lives

import (
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// LastServices returns the services that ran on a node shortly before its last summary or after it, and the time of that
// summary, which is zero if there is none. complete is false if no lives are kept, or if the node had too many services.
func (l *Tracker) LastServices(node string) (services []identity.Service, until time.Time, complete bool) {
	if !l.isEnabled() {
		return nil, until, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	var named []Life
	for _, life := range l.lives {
		if life.Node == node {
			named = append(named, life)
			until = ordered.Later(until, life.Summary.Until)
		}
	}

	since := until.Add(-reread)
	var names []string
	for _, life := range named {
		if !life.Overlaps(since) { // an earlier machine had the name
			continue
		}
		if slices.Contains(life.Services, "") {
			return nil, until, false
		}
		names = append(names, life.Services...)
		for _, p := range life.Periods() {
			if p.Last.After(since) {
				names = append(names, p.Service)
			}
		}
	}
	for _, name := range ordered.Union(names) {
		if s, err := identity.ParseService(name); err == nil {
			services = append(services, s)
		}
	}
	return services, until, true
}
