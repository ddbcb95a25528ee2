package names

import (
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// Restore loads the names that the workload learned under previous daemons. left are those that the last one had when it
// stopped, which the store lacks if it was restored from a backup.
func (t *Tracker) Restore(stored, left store.StoredNames) {
	for _, n := range []store.StoredNames{left, stored} {
		if n.Cookie == t.scope.Record().Cookie {
			t.known.Restore(n.Names, t.scope.Now())
			t.Aliases.Restore(n.Aliases, t.scope.Now())
		}
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.aliasVersion = t.Aliases.Version()
	if t.known.Stats().Pairs > len(stored.Names) {
		t.changed()
	} else {
		t.stored = t.versionLocked()
	}
}

// versionLocked returns a number that grows with each change that must be stored.
func (t *Tracker) versionLocked() uint64 { return t.known.Version() + t.aliasVersion }

// Unstored returns all names and their version if they differ from the stored ones.
func (t *Tracker) Unstored() (_ store.StoredNames, version uint64, changed bool) {
	t.mu.Lock()
	version = t.versionLocked()
	changed = version != t.stored
	t.mu.Unlock()
	if !changed {
		return store.StoredNames{}, version, false
	}
	return t.All(), version, true
}

// All returns the names in their stored form.
func (t *Tracker) All() store.StoredNames {
	out := store.StoredNames{Cookie: t.scope.Record().Cookie, Names: t.known.Known(false)}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.usesAliases {
		out.Aliases = t.Aliases.Stored()
	}
	return out
}

// MarkStored records that a version is in the store.
func (t *Tracker) MarkStored(version uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stored = version
}
