package lookups

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/dnspacket"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	maxServices = 4096
	// maxNames limits the names of one service for each outcome. It exceeds the limit of a policy, so a list that is
	// incomplete is also too long to be proposed.
	maxNames = policy.MaxLookupNames + 1

	keepFor      = 35 * 24 * time.Hour // covers monthly jobs
	refreshEvery = 24 * time.Hour      // limits the writes for names that are known
)

// Record has the outside names that a service looked up on one node, each with a recent time at which it did.
type Record struct {
	Active    time.Time            `json:"active"`
	StartSeen bool                 `json:"startSeen,omitempty"` // the lookups of a workload were seen from its start
	Started   time.Time            `json:"started,omitzero"`    // a recent time of such a start
	Found     map[string]time.Time `json:"found,omitempty"`     // policy allowed them, and they exist
	Absent    map[string]time.Time `json:"absent,omitempty"`    // policy allowed them, and they got NXDOMAIN
	Requested map[string]time.Time `json:"requested,omitempty"` // policy denied them, or would have
}

func (r *Record) clone() *Record {
	if r == nil {
		return nil
	}
	return &Record{r.Active, r.StartSeen, r.Started, maps.Clone(r.Found), maps.Clone(r.Absent), maps.Clone(r.Requested)}
}

// outcome selects a list of a record.
type outcome func(*Record) *map[string]time.Time

func found(r *Record) *map[string]time.Time     { return &r.Found }
func absent(r *Record) *map[string]time.Time    { return &r.Absent }
func requested(r *Record) *map[string]time.Time { return &r.Requested }

// NameLog has the records of the services of one node. It is safe for concurrent use.
type NameLog struct {
	store    *store.Store
	retained *ledger.Table[Record]
	now      func() time.Time
	changed  func()

	stopped, passed atomic.Uint64 // the denials that were reported

	mu       sync.Mutex
	records  map[string]*Record
	unstored map[string]bool
}

// NewNameLog returns an empty NameLog, which calls changed when [NameLog.Store] has something to write.
func NewNameLog(s *store.Store, l *ledger.Ledger, now func() time.Time, changed func()) *NameLog {
	return &NameLog{store: s, retained: ledger.Register(l, "lookups", retainedRules(now)), now: now, changed: changed,
		records: map[string]*Record{}, unstored: map[string]bool{}}
}

// Restore loads the records of a previous daemon.
func (h *NameLog) Restore() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	err := store.ReadLookups(h.store, h.records)
	h.addToLedger(h.records)
	return err
}

// Store writes the changed records, and adds them to the ledger.
func (h *NameLog) Store() error {
	h.mu.Lock()
	changed := map[string]*Record{}
	for service := range h.unstored {
		changed[service] = h.records[service].clone()
	}
	clear(h.unstored)
	h.mu.Unlock()

	h.addToLedger(changed)
	err := store.PutLookups(h.store, changed)
	if err != nil {
		h.mu.Lock()
		defer h.mu.Unlock()
		for service := range changed {
			h.unstored[service] = true
		}
	}
	return err
}

// Records returns a copy of the records, by service.
func (h *NameLog) Records() map[string]*Record {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := make(map[string]*Record, len(h.records))
	for service, r := range h.records {
		out[service] = r.clone()
	}
	return out
}

// Denials returns how many lookups were reported as stopped, and as let through. They are not stored.
func (h *NameLog) Denials() (stopped, passed uint64) { return h.stopped.Load(), h.passed.Load() }

// update edits the record of a service, and stores it if edit returns true.
func (h *NameLog) update(service string, edit func(*Record) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.records[service] == nil {
		if len(h.records) >= maxServices {
			byAge := func(a, b string) int { return h.records[a].Active.Compare(h.records[b].Active) }
			oldest := slices.MinFunc(slices.Collect(maps.Keys(h.records)), byAge)
			delete(h.records, oldest)
			h.unstored[oldest] = true
		}
		h.records[service] = &Record{}
	}
	r := h.records[service]
	r.Active = h.now()
	if edit(r) {
		h.unstored[service] = true
		h.changed()
	}
}

// started records that the lookups of a workload are seen from its start. Old names expire only now, because a
// workload may look up a name once and then run for months.
func (h *NameLog) started(service string) {
	h.update(service, func(r *Record) (changed bool) {
		for _, names := range []map[string]time.Time{r.Found, r.Absent, r.Requested} {
			before := len(names)
			maps.DeleteFunc(names, func(_ string, last time.Time) bool { return r.Active.Sub(last) > keepFor })
			changed = changed || len(names) < before
		}
		if r.Active.Sub(r.Started) >= refreshEvery {
			r.StartSeen, r.Started, changed = true, r.Active, true
		}
		return changed
	})
}

func (h *NameLog) add(service, name string, list outcome) {
	if !dnspacket.IsPlainName(name) {
		return
	}
	h.update(service, func(r *Record) bool {
		names := list(r)
		last, known := (*names)[name]
		if r.Active.Sub(last) < refreshEvery || (!known && len(*names) >= maxNames) {
			return false
		}
		if *names == nil {
			*names = map[string]time.Time{}
		}
		(*names)[name] = r.Active
		return true
	})
}

// neverExisted reports whether the service looked up a name while that was allowed, and always got NXDOMAIN.
func (h *NameLog) neverExisted(service, name string) bool {
	return h.has(service, name, absent) && !h.has(service, name, found) && !h.has(service, name, requested)
}

// existed reports whether the service has received an answer for a name while that was allowed.
func (h *NameLog) existed(service, name string) bool { return h.has(service, name, found) }
