package netsetup

import (
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Forget removes the profiles of services that will not run again.
func (b *Baseline) Forget(services []identity.Service) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, s := range services {
		p := b.profiles[s.String()]
		if p == nil {
			continue
		}
		if p.Local {
			b.version++
		}
		delete(b.profiles, s.String())
		b.unstored[s.String()] = true
		b.dirty.Mark()
	}
}
