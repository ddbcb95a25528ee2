package unprotected

import (
	"cmp"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A daemon that begins to watch continues from the policies that the previous one saw last. If it never has those policies, it
// has missed an edit, and cannot tell whether the current ones allow less than those that were enforced.

// lastSeen identifies the policies for which the records of one owner were last updated.
type lastSeen struct {
	Version uint64    `json:"version"`
	Written time.Time `json:"written"`
	Digest  uint64    `json:"digest"`
}

var lastSeenRules = ledger.Rules[lastSeen]{
	Merge: func(a, b lastSeen) lastSeen {
		return slices.MaxFunc([]lastSeen{a, b}, func(x, y lastSeen) int {
			return cmp.Or(cmp.Compare(x.Version, y.Version), x.Written.Compare(y.Written), cmp.Compare(x.Digest, y.Digest))
		})
	},
	Until: func(l lastSeen) time.Time { return l.Written.Add(directory.GoneAfter + renewEvery) },
	Bytes: 1 << 20,
}

// continuesFrom reports whether this daemon has every edit since the records were updated, if it continues from a set.
func (w *Watcher) continuesFrom(set *policy.Set) bool {
	if w.seen == nil && state.DigestOfAll(set) == w.lastSeen.Get(w.owner+"|").Digest {
		w.seen = set
	}
	return w.seen != nil
}

// assumeUntried marks each loss that has begun, and each service that cannot be examined, after edits that no daemon has seen.
func (w *Watcher) assumeUntried(s *state.State, running members) {
	for sub, r := range w.records {
		if r.Parts == 0 || sub.quarantine != "" {
			continue
		}
		workloads := running.workloadsOf(s, sub)
		if workloads == nil || r.Parts&^protectionOf(s, sub, workloads).active() != 0 {
			r.Untried, w.lapseOf(sub).narrowed = true, true
			w.put(sub, r)
		}
	}
}

// storeSeen passes the policies that this daemon has seen last to the next one, once the records are up to date for them.
func (w *Watcher) storeSeen() {
	key, now := w.owner+"|", w.env.Now().UTC()
	old := w.lastSeen.Get(key)
	isFresh := now.Before(old.Written.Add(renewEvery))
	if w.seen == nil || w.awaitsCheck || w.seen == w.stored && isFresh {
		return
	}

	w.stored = w.seen
	next := lastSeen{old.Version + 1, now, state.DigestOfAll(w.seen)}
	switch {
	case next.Digest == old.Digest && isFresh:
	case w.owner == "":
		w.lastSeen.Add(key, next)
	default: // every host would send one after each edit, and no other needs it
		w.lastSeen.AddLocal(key, next)
	}
}
