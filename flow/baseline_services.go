package flow

import (
	"maps"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// ForgetServices resets the services for which gone returns true to their initial state: open and not
// [Baseline.Taught]. Their edges remain; see [Baseline.Forget].
func (b *Baseline) ForgetServices(gone func(identity.Service) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.locked, func(s identity.Service, _ time.Time) bool { return gone(s) })
	maps.DeleteFunc(b.taught, func(s identity.Service, _ struct{}) bool { return gone(s) })
}
