package alert

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Folder deduplicates alerts. The connections of all pods of a service are aggregated into one
// alert for servers inside the cluster, and one alert per port for outside hosts. Connections that
// a change of policies or modes has blocked form a separate alert, and so do those that follow after
// 15 minutes without a new one. Other alerts are grouped by service and cause.
//
// An alert for a connection is delayed until no event has arrived for Settle, but by at most twice
// Settle, so that the new connections of a rollout arrive in one notification. Repeats are then
// only counted. The alert is sent again when its severity rises, when connections were added (after
// Window, which doubles each time), and when it recurs after Quiet.
type Folder struct {
	Window time.Duration    // delay before an update that only adds ports of an already reported server; default 5 min
	Keys   int              // maximum number of retained alerts; default 4096. The one that has been quiet longest is evicted first
	Now    func() time.Time // default time.Now

	Different int           // maximum number of similar alerts per client and minute; further ones are aggregated into one; default 50
	Settle    time.Duration // delay before an alert for a connection is sent; default 1 s
	Quiet     time.Duration // idle time after which a repeat is sent again; default 25 h, so that a daily job stays one alert
	Node      string        // this node's name; if several nodes have the same alert, the node whose name sorts first sends it

	mu      sync.Mutex
	entries map[string]*entry // by key
	bursts  map[burstKey]*burst
	removed []string  // keys removed since the last call of Changes
	next    time.Time // the earliest due time; zero if nothing is due

	remote     map[string]map[string]*remoteAlert // alerts of other nodes, by key and node
	inherited  map[string]map[string]*remoteAlert // likewise, of nodes that no longer run; see Inherit
	lastShared map[string]sharedState             // the state in which each alert was last shared, by key
	stale      bool                               // some alerts may need to be shared again
	news       chan struct{}                      // buffered with capacity 1; see HasNews
	requested  chan struct{}                      // likewise; see QuarantineRequested
}

// entry is a deduplicated alert with its delivery state.
type entry struct {
	Record
	began time.Time // when this daemon first saw it
	due   time.Time // when it is sent next; zero if it is not scheduled
	dirty bool      // changed since the last call of Changes

	evidence       map[string]float64 // evidence of scans, by source
	evidenceGrowth int                // number of times that evidence has increased; each increase shares the alert again
	deniedAgain    time.Time          // when a previously allowed edge was denied again; reset when the update is sent
}

// Record is the stored form of an alert.
type Record struct {
	Key   string    `json:"key"`
	Alert Alert     `json:"alert"`          // the current state
	Sent  time.Time `json:"sent"`           // when it was last sent; zero if never
	Worst Severity  `json:"worst"`          // the severity that was last sent
	Edges int       `json:"edges"`          // number of edges that were sent
	Times int       `json:"times"`          // how often it was sent
	With  string    `json:"with,omitempty"` // key of the alert whose notification includes this one
}

// burstKey groups similar alerts for rate limiting. A client that keeps causing distinct events,
// such as new interfaces or forged senders, would otherwise displace all other alerts.
type burstKey struct {
	kind     Kind
	client   string
	severity Severity
	why      string
}

// burst counts the new alerts with the same burstKey during one minute.
type burst struct {
	began time.Time
	n     int
}

// Add records an alert and returns the alerts to send now. from is the end of the connection that
// reported it, or 0 if the alert is not about a connection.
func (f *Folder) Add(a Alert, from policy.Direction) []Alert {
	f.lock()
	defer f.mu.Unlock()
	now := f.Now()
	a = f.identifyLocked(a, now)
	key := keyOf(&a)
	r := f.entries[key]
	if a.repeat && !a.isOutage() { // such a repeat may only add to the count of an edge that was already reported
		reported := r != nil && slices.ContainsFunc(r.Alert.Details.Edges, edgeOf(&a).same)
		if !reported {
			return f.dueLocked(now)
		}
	}
	recursAfterQuiet := r != nil && !r.Sent.IsZero() && a.Last.Sub(r.Alert.Last) >= f.Quiet
	if recursAfterQuiet && !r.muted(now) {
		f.removeLocked(key)
		r = nil
	}
	if r == nil && !a.isConnection() {
		similar := f.countSimilarLocked(&a, now)
		if similar > f.Different {
			a = a.overflow(f.Different)
			key = keyOf(&a)
			r = f.entries[key]
		}
	}
	if r == nil {
		r = f.newEntryLocked(key, now)
		f.continueLocked(r, &a, now)
	}
	if a.Kind == PortScan && (r.Sent.IsZero() || a.Details.Sweep != r.Alert.Details.Sweep) {
		f.absorbIntoScanLocked(&a)
	}
	r.noteDeniedAgain(&a, now)
	r.add(a, from)
	r.noteEvidence(&a)
	f.markStaleLocked()
	if a.Kind == LateralMovement {
		f.markCoveredLocked(&a, now)
	}
	f.scheduleLocked(r, now)
	return f.dueLocked(now)
}

// identifyLocked returns a copy of a in which the cause, episode, scan, ID and technique are filled in.
func (f *Folder) identifyLocked(a Alert, now time.Time) Alert {
	a.Count = max(a.Count, 1)
	if a.Details == nil {
		a.Details = &Details{}
	}
	a = a.withProgram()
	if cause := f.causeLocked(&a); cause != "" {
		a = a.clone()
		a.Details.Cause = cause
	}
	if episode := f.episodeLocked(&a, now); episode != "" {
		a = a.inEpisode(episode)
	}
	if scan := f.scanLocked(&a); scan != "" {
		a = a.clone()
		a.Details.Scan = scan
	}
	a.ID = a.ownID()
	a.Technique = techniqueOf(&a)
	return a
}

func (r *entry) muted(now time.Time) bool { return r.Alert.Details.Muted.After(now) }

// newEntryLocked adds an empty entry. At the limit of Keys, it first evicts the oldest ones.
func (f *Folder) newEntryLocked(key string, now time.Time) *entry {
	for len(f.entries) >= f.Keys {
		oldest := ""
		for k, r := range f.entries {
			if oldest == "" || r.neededUntil().Before(f.entries[oldest].neededUntil()) {
				oldest = k
			}
		}
		f.removeLocked(oldest)
	}
	r := &entry{Record: Record{Key: key}, began: now}
	f.entries[key] = r
	return r
}

// neededUntil returns the time of the last event or the end of the mute, whichever is later. The alert with the
// earliest such time is evicted first.
func (r *entry) neededUntil() time.Time { return ordered.Later(r.Alert.Last, r.Alert.Details.Muted) }

func (f *Folder) removeLocked(key string) {
	delete(f.entries, key)
	f.removed = append(f.removed, key)
	f.markStaleLocked()
}

// countSimilarLocked counts a new alert, and returns the number of similar ones in the current minute, including a.
func (f *Folder) countSimilarLocked(a *Alert, now time.Time) int {
	key := burstKey{a.Kind, actor(a), a.Severity, a.why}
	b := f.bursts[key]
	if b == nil && len(f.bursts) >= f.Keys {
		clear(f.bursts) // limits the memory
	}
	if b == nil || now.Sub(b.began) >= time.Minute {
		b = &burst{began: now}
		f.bursts[key] = b
	}
	b.n++
	return b.n
}

// absorbIntoScanLocked removes the edges that belong to a scan from the client's connection alerts.
func (f *Folder) absorbIntoScanLocked(scan *Alert) {
	for key, r := range f.entries {
		if actor(&r.Alert) != actor(scan) || r.Alert.isOutage() || !r.Alert.isConnection() {
			continue
		}
		d := r.Alert.Details
		d.Edges = slices.DeleteFunc(d.Edges, func(e Edge) bool { return slices.ContainsFunc(scan.Details.Edges, e.same) })
		r.Edges = min(r.Edges, len(d.Edges))
		r.Alert.Count = d.count()
		r.dirty = true
		if len(d.Edges) == 0 {
			f.removeLocked(key)
		}
	}
}

// add merges an event into the alert.
func (r *entry) add(a Alert, from policy.Direction) {
	r.dirty = true
	total := &r.Alert
	if total.First.IsZero() { // the first event provides the fields; its counts and details are merged below
		*total = a
		total.Count = 0
		total.Details = &Details{Cause: a.Details.Cause, Episode: a.Details.Episode, Scan: a.Details.Scan, Advice: a.Details.Advice}
		total.Details.Began = a.Details.Began
		total.Details.FirstLetThrough, total.Details.LastLetThrough = a.events().letThrough()
	}
	d := total.Details
	total.mergeEvent(&a)
	switch {
	case a.isConnection():
		d.countEdge(edgeOf(&a), from)
		total.Count = d.count()
	case a.Kind == LateralMovement: // the latest reason has the longest chain
		for _, e := range a.Details.Edges {
			d.join(e)
		}
		total.Count = uint64(len(d.Edges))
		total.Reason = a.Reason
	case a.Kind == PortScan: // a already has the totals of the scan
		total.Ports = a.Ports
		total.Server = a.Server
		total.Count = a.Count
		total.Reason = a.Reason
		d.Edges = a.Details.Edges
	case a.Kind == Unprotected: // a state, whose latest description replaces the earlier ones
		total.Count = 1
		total.Reason, total.Advice, d.Advice = a.Reason, a.Advice, a.Details.Advice
		d.Affected = a.Details.Affected
	default:
		total.Count += a.Count
		// These fields describe the latest event.
		total.Reason = a.Reason
		total.Server = a.Server
		total.Protocol = a.Protocol
		total.Port = a.Port
	}
}

func byLast(a, b Alert) int {
	return cmp.Or(a.Last.Compare(b.Last), cmp.Compare(a.ID, b.ID), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Reason, b.Reason))
}

// lock locks f.mu and applies the defaults, so that the zero Folder is ready for use.
func (f *Folder) lock() {
	f.mu.Lock()
	f.Window = cmp.Or(f.Window, 5*time.Minute)
	f.Settle = cmp.Or(f.Settle, time.Second)
	f.Quiet = cmp.Or(f.Quiet, 25*time.Hour)
	f.Keys = cmp.Or(f.Keys, 4096)
	f.Different = cmp.Or(f.Different, 50)
	if f.Now == nil {
		f.Now = time.Now
	}
	if f.entries == nil {
		f.entries = make(map[string]*entry)
		f.bursts = make(map[burstKey]*burst)
		f.remote = make(map[string]map[string]*remoteAlert)
		f.lastShared = make(map[string]sharedState)
		f.requested = make(chan struct{}, 1)
		f.news = make(chan struct{}, 1)
	}
}
