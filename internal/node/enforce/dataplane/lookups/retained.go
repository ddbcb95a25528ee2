package lookups

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/dnspacket"
)

const (
	// keepUnused is how long the ledger keeps the record of a service that no node adds to. It is that of learned edges.
	keepUnused = 400 * 24 * time.Hour
	// maxSkew is how far another node's clock may be ahead.
	maxSkew = 5 * time.Minute
)

var outcomes = []outcome{found, absent, requested}

// retainedRules returns the rules that merge the records that all nodes, including removed ones, have for a service.
func retainedRules(now func() time.Time) ledger.Rules[Record] {
	merge := func(known, added Record) Record {
		if added.Started.Sub(now()) > maxSkew { // a wrong clock must not expire the names
			added.Started = time.Time{}
		}
		return mergeRecords(known, added)
	}
	return ledger.Rules[Record]{Merge: merge, Until: func(r Record) time.Time { return r.Active.Add(keepUnused) }, Bytes: 4 << 20}
}

func mergeRecords(a, b Record) Record {
	out := Record{
		Active:    ordered.Later(a.Active, b.Active),
		Started:   ordered.Later(a.Started, b.Started),
		StartSeen: a.StartSeen || b.StartSeen,
	}
	for _, list := range outcomes {
		names := map[string]time.Time{}
		for _, r := range []*Record{&a, &b} {
			for name, last := range *list(r) {
				if dnspacket.IsPlainName(name) && out.Started.Sub(last) <= keepFor {
					names[name] = ordered.Later(names[name], last)
				}
			}
		}

		newestFirst := func(x, y string) int { return cmp.Or(names[y].Compare(names[x]), cmp.Compare(x, y)) }
		for _, name := range slices.SortedFunc(maps.Keys(names), newestFirst)[min(len(names), maxNames):] {
			delete(names, name)
		}
		*list(&out) = names
	}
	return out
}

// addToLedger adds to the ledger what that lacks of some records. A nil record was evicted.
func (h *NameLog) addToLedger(records map[string]*Record) {
	if h.retained == nil {
		return
	}
	for service, own := range records {
		if own == nil {
			continue
		}
		known := h.retained.Get(service)
		updates := own.clone()
		isUpdated := (own.StartSeen && !known.StartSeen) || own.Started.Sub(known.Started) >= refreshEvery
		for _, list := range outcomes {
			maps.DeleteFunc(*list(updates), func(name string, last time.Time) bool {
				return last.Sub((*list(&known))[name]) < refreshEvery || known.Started.Sub(last) > keepFor
			})
			isUpdated = isUpdated || len(*list(updates)) > 0
		}
		if isUpdated {
			h.retained.Add(service, *updates)
		}
	}
}

// Retained returns the records of all nodes, including removed ones, by service. The caller must not modify their names.
func (h *NameLog) Retained() map[string]*Record {
	out := map[string]*Record{}
	for service, r := range h.retained.All() {
		out[service] = &r
	}
	return out
}

// has reports whether any node has recorded a name with an outcome.
func (h *NameLog) has(service, name string, list outcome) bool {
	if retained := h.retained.Get(service); !(*list(&retained))[name].IsZero() {
		return true
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	r := h.records[service]
	return r != nil && !(*list(r))[name].IsZero()
}
