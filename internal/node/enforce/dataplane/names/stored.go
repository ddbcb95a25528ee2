package names

import (
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// Restore loads the names that the workload learned under a previous daemon.
func (t *Tracker) Restore(n store.StoredNames) {
	if n.Cookie == t.scope.Record().Cookie {
		t.known.Restore(n.Names, t.scope.Now())
		t.Aliases.Restore(n.Aliases, t.scope.Now())
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.aliasVersion = t.Aliases.Version()
	t.stored = t.versionLocked()
}

// versionLocked returns a number that grows with each change that must be stored.
func (t *Tracker) versionLocked() uint64 { return t.known.Version() + t.aliasVersion }

// Unstored returns all names and their version if they differ from the stored ones.
func (t *Tracker) Unstored() (_ store.StoredNames, version uint64, changed bool) {
	t.mu.Lock()
	version = t.versionLocked()
	changed, withAliases := version != t.stored, t.usesAliases
	t.mu.Unlock()
	if !changed {
		return store.StoredNames{}, version, false
	}
	out := store.StoredNames{Cookie: t.scope.Record().Cookie, Names: t.known.Known(false)}
	if withAliases {
		out.Aliases = t.Aliases.Stored()
	}
	return out, version, true
}

// MarkStored records that a version is in the store.
func (t *Tracker) MarkStored(version uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stored = version
}
