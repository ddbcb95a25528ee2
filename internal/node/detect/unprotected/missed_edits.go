package unprotected

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A daemon that begins to watch continues from the policies that the previous one saw last. If it never has those of a
// namespace, it has missed an edit, and cannot tell whether the current ones allow less than those that were enforced.

// lastSeen identifies the policies of a namespace for which the records were last updated. The policies for the whole cluster
// have the namespace "".
type lastSeen struct {
	Version uint64    `json:"version,omitempty"` // as in record
	Written time.Time `json:"written"`
	Digest  uint64    `json:"digest,omitempty"`
}

var lastSeenRules = ledger.Rules[lastSeen]{
	Merge: func(a, b lastSeen) lastSeen {
		if a.Written.IsZero() {
			return b
		}
		return slices.MaxFunc([]lastSeen{a, b}, func(x, y lastSeen) int {
			return cmp.Or(cmp.Compare(x.Version, y.Version), y.Written.Compare(x.Written), cmp.Compare(x.Digest, y.Digest))
		})
	},
	Until: func(l lastSeen) time.Time { return l.Written.Add(directory.GoneAfter + renewEvery) },
	Bytes: 4 << 20,
}

// editTracker knows in which namespaces this daemon has seen every edit.
type editTracker struct {
	table *ledger.Table[lastSeen]

	owner   string
	version uint64            // of the table, when digests was read
	digests map[string]uint64 // those of the table that a set would have, by namespace
	stored  *policy.Set       // the set that has them, if this daemon knows it
	renewAt time.Time

	isCaughtUp bool            // it will miss no further edit
	continued  map[string]bool // until then, the namespaces in which it has had the stored policies
}

// load reads the digests. If another daemon has written them, this one has to catch up again: the ledger may arrive late.
func (t *editTracker) load(owner string) {
	if t.digests != nil && t.version == t.table.Version() {
		return
	}
	t.owner, t.version = owner, t.table.Version()

	digests := map[string]uint64{}
	for key, l := range t.table.All() {
		if namespace, isOwn := strings.CutPrefix(key, owner+"|"); isOwn && (l.Digest != 0 || namespace == "") {
			digests[namespace] = l.Digest
		}
	}
	if t.digests == nil || !maps.Equal(digests, t.digests) {
		t.digests, t.stored, t.isCaughtUp, t.continued = digests, nil, false, map[string]bool{}
	}
}

// continueFrom notes a set of policies that this daemon has had, and after which it sees every edit.
func (t *editTracker) continueFrom(set *policy.Set, records map[subject]record) {
	if t.isCaughtUp {
		return
	}
	digests := state.DigestsByNamespace(set)
	if global, isStored := t.digests[""]; !isStored || global != digests[""] {
		return
	}
	for sub := range records {
		t.continued[sub.Namespace] = t.continued[sub.Namespace] || t.digests[sub.Namespace] == digests[sub.Namespace]
	}
}

func (t *editTracker) hasAllEdits(namespace string) bool {
	return t.isCaughtUp || t.continued[namespace]
}

// store passes a set of policies to the next daemon. The records must be up to date for it.
func (t *editTracker) store(set *policy.Set, records map[subject]record, now time.Time) {
	renews := !now.Before(t.renewAt)
	if !t.isCaughtUp || set == t.stored && !renews {
		return
	}
	if renews {
		t.renewAt = now.Add(recheckEvery)
	}

	add := t.table.Add
	if t.owner != "" { // every host would send them after each edit, and no other needs them
		add = t.table.AddLocal
	}
	digests := state.DigestsByNamespace(set)

	// A namespace without policies is stored too, so that it contradicts a new node that has missed the first one.
	namespaces := maps.Clone(digests)
	maps.Copy(namespaces, t.digests)
	for sub := range records {
		namespaces[sub.Namespace] = 0
	}
	for namespace := range namespaces {
		key := t.owner + "|" + namespace
		switch old := t.table.Get(key); {
		case old.Written.IsZero():
			add(key, lastSeen{0, now.UTC(), digests[namespace]})
		case old.Digest != digests[namespace] || !now.Before(old.Written.Add(renewEvery)):
			add(key, lastSeen{old.Version + 1, now.UTC(), digests[namespace]})
		}
	}
	t.digests, t.stored = digests, set
}

// catchUp ends the wait for the stored policies. Where this daemon has never had them, it marks each loss that has begun, and
// each service that it cannot examine.
func (w *Watcher) catchUp(s *state.State, running members) {
	if w.edits.isCaughtUp {
		return
	}
	w.edits.continueFrom(s.Policies.Set, w.records)
	for sub, r := range w.records {
		if r.Parts == 0 || sub.quarantine != "" || w.edits.hasAllEdits(sub.Namespace) {
			continue
		}
		workloads := running.workloadsOf(s, sub)
		if workloads == nil || r.lostBy(s, sub, r.withStandIns(workloads)...) != 0 {
			l := w.lapseOf(sub)
			r.Untried, l.wasUntried, l.narrowed = true, true, true
			w.put(sub, r)
		}
	}
	w.edits.isCaughtUp, w.edits.continued = true, nil
}
