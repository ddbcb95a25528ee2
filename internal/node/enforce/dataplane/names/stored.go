package names

import (
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// Restore loads the names that the workload learned under a previous daemon.
func (t *Tracker) Restore(n store.StoredNames) {
	if n.Cookie == t.scope.Record().Cookie {
		t.known.Restore(n.Names, t.scope.Now())
	}
	t.MarkStored(t.known.Version())
}

// Unstored returns all names and their version if they differ from the stored ones.
func (t *Tracker) Unstored() (_ store.StoredNames, version uint64, changed bool) {
	version = t.known.Version()
	t.mu.Lock()
	changed = version != t.stored
	t.mu.Unlock()
	if !changed {
		return store.StoredNames{}, version, false
	}
	return store.StoredNames{Cookie: t.scope.Record().Cookie, Names: t.known.Known(false)}, version, true
}

// MarkStored records that a version is in the store.
func (t *Tracker) MarkStored(version uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stored = version
}
