// Package aliases remembers the targets of the CNAME and SRV records that a workload received, while those are valid.
// Caching resolvers such as Netty's and Unbound look up a target themselves, so it inherits the permissions of the name
// that leads to it.
package aliases

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/dnspacket"
)

// Max limits the pairs of a name and a target of one workload. A further pair replaces the one that expires first.
const Max = 256

// Table has the aliases of one workload. The zero value is empty. It reads no clock and is safe for concurrent use.
type Table struct {
	mu      sync.Mutex
	links   map[link]validity
	version uint64
}

// link leads from a queried name to a target in its answer.
type link struct {
	name, target string
	srv          bool
}

type validity struct {
	ttl   time.Duration
	until time.Time
}

// Version changes whenever an alias is added or removed, but not when one is renewed.
func (t *Table) Version() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.version
}

// Learn records the targets of an answer, and reports whether one is new. TTLs have the same bounds as for addresses.
func (t *Table) Learn(l dnspacket.Lookup, now time.Time) (added bool) {
	if len(l.Targets) == 0 || !dnspacket.IsPlainName(l.Name) {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.version
	for _, target := range l.Targets[:min(len(l.Targets), Max)] {
		t.putLocked(link{l.Name, target.Name, target.SRV}, target.TTL, now)
	}
	return t.version != before
}

func (t *Table) putLocked(k link, ttl time.Duration, now time.Time) {
	if t.links == nil {
		t.links = map[link]validity{}
	}
	old, known := t.links[k]
	if !known && len(t.links) >= Max {
		delete(t.links, t.expiresFirstLocked())
	}
	if !known {
		t.version++
	}

	// A cache reports what is left of a TTL, so a later answer must not shorten the validity of an earlier one.
	ttl = min(max(ttl, flow.NameFloor), flow.NameCeiling)
	if until := now.Add(ttl); until.After(old.until) {
		t.links[k] = validity{max(ttl, old.ttl), until}
	}
}

func (t *Table) expiresFirstLocked() (first link) {
	var earliest time.Time
	for k, v := range t.links {
		if earliest.IsZero() || v.until.Before(earliest) {
			first, earliest = k, v.until
		}
	}
	return first
}

// Expire removes the aliases that are no longer valid, and reports whether there were any.
func (t *Table) Expire(now time.Time) (removed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := len(t.links)
	maps.DeleteFunc(t.links, func(_ link, v validity) bool { return v.until.Before(now) })
	if len(t.links) < before {
		t.version++
	}
	return len(t.links) < before
}

// Targets returns the names that are not allowed themselves but to which an allowed name leads, each with that name.
func (t *Table) Targets(allowed func(name string) bool) map[string]string {
	pending := t.sorted()
	origins := map[string]string{} // of the allowed names and of their targets
	for _, k := range pending {
		for _, name := range []string{k.name, k.target} {
			if _, decided := origins[name]; !decided {
				origins[name] = ""
				if allowed(name) {
					origins[name] = name
				}
			}
		}
	}

	out := map[string]string{}
	for grown := true; grown; { // the answer for a target may have further targets
		grown = false
		for _, k := range pending {
			if origins[k.name] != "" && origins[k.target] == "" {
				origins[k.target], out[k.target] = origins[k.name], origins[k.name]
				grown = true
			}
		}
	}
	return out
}

// Sources returns the sorted names whose CNAME records lead to a target. An SRV record has no addresses to inherit.
func (t *Table) Sources(target string) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	found := []string{target}
	for i := 0; i < len(found); i++ {
		for k := range t.links {
			if k.target == found[i] && !k.srv && !slices.Contains(found, k.name) {
				found = append(found, k.name)
			}
		}
	}
	slices.Sort(found[1:])
	return found[1:]
}

// Origins returns the names that lead to some targets, each with whether only an SRV record does so.
func (t *Table) Origins(isTarget func(name string) bool) map[string]bool {
	links := t.sorted()
	out := map[string]bool{}
	for changed := true; changed; {
		changed = false
		for _, k := range links {
			srv, leads := out[k.target]
			if isTarget(k.target) {
				srv, leads = false, true
			}
			srv = srv || k.srv
			wasSRV, known := out[k.name]
			isNoLongerSRV := wasSRV && !srv
			if leads && (!known || isNoLongerSRV) {
				out[k.name], changed = srv, true
			}
		}
	}
	return out
}

func (t *Table) sorted() []link {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.SortedFunc(maps.Keys(t.links), func(a, b link) int {
		return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.target, b.target))
	})
}

// Stored returns the aliases for the store.
func (t *Table) Stored() (out []store.Alias) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for k, v := range t.links {
		out = append(out, store.Alias{Name: k.name, Target: k.target, SRV: k.srv, TTL: v.ttl})
	}
	return out
}

// Restore adds the aliases of a previous daemon. Their TTLs start again, because the workload may have renewed them.
func (t *Table) Restore(list []store.Alias, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range list {
		t.putLocked(link{a.Name, a.Target, a.SRV}, a.TTL, now)
	}
}
