package alert

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// Nodes share their alerts, so that one cause yields one notification in the cluster and every node
// can list all alerts. If two nodes see the same alert, the one whose name sorts first sends it and
// the other waits briefly. Every node sends high and critical alerts itself, so that no member can
// suppress them.

const (
	// maxShared is the number of most recent alerts that a node shares. maxSharedEdges limits the
	// edges of each shared alert, which keeps it at about 4 KiB.
	maxShared      = 64
	maxSharedEdges = 16
	// maxRemoteAlerts limits the total number of alerts that are kept for other nodes.
	maxRemoteAlerts = 4096
	// claimTimeout is how long a node waits for another node that is about to send the same alert.
	claimTimeout = 3 * time.Second
	// reshareEvery is the interval at which an ongoing alert is shared again.
	reshareEvery = 10 * time.Minute
)

// Shared is the form in which a node shares an alert.
type Shared struct {
	Record
	Waits bool        `json:"waits,omitempty"` // the node is about to send the alert
	By    [][3]uint64 `json:"by,omitempty"`    // connection counts of each edge, indexed by the reporting end

	Evidence map[string]float64 `json:"evidence,omitempty"` // evidence of scans, by client workload or address; see ScanTest
}

// remoteAlert is an alert received from another node.
type remoteAlert struct {
	Shared
	at time.Time
}

// sharedState summarizes the last shared state of an alert.
type sharedState struct {
	count          uint64
	edges          int
	passed         int // edges that policies and modes now allow
	waits          bool
	severity       Severity
	last, sent     time.Time
	acked, muted   time.Time
	ended          bool
	responses      int
	responded      time.Time // of the latest response
	with           string
	evidenceGrowth int
	frames         int
	clients        int    // outside clients of all edges
	loss           string // the description of a loss of protection, which changes without a new event
}

func sharedStateOf(r *entry) sharedState {
	a := &r.Alert
	d := a.Details
	s := sharedState{
		count:          a.Count,
		edges:          len(d.Edges),
		waits:          !r.due.IsZero(),
		severity:       a.Severity,
		last:           a.Last,
		sent:           r.Sent,
		acked:          d.Acked,
		muted:          d.Muted,
		ended:          !d.Ended.IsZero(),
		responses:      len(d.Responses),
		with:           r.With,
		evidenceGrowth: r.evidenceGrowth,
		frames:         len(d.Frames),
	}
	if a.Kind == Unprotected {
		s.loss = a.Reason + a.Advice + strings.Join(d.Affected, " ")
	}
	for _, response := range d.Responses {
		s.responded = response.Time
	}
	for _, e := range d.Edges {
		s.clients += len(e.Clients.List())
		if !e.Passed.IsZero() {
			s.passed++
		}
	}
	return s
}

// needsSharing reports whether an alert must be shared again in its current state. A change of the count alone is shared
// only once the count has doubled.
func (previous sharedState) needsSharing(current sharedState) bool {
	if current.count >= 2*previous.count || current.last.Sub(previous.last) >= reshareEvery {
		return true
	}
	// Compare all fields except these two.
	current.count = previous.count
	current.last = previous.last
	return current != previous
}

// HasNews returns a channel that is signaled when [Folder.News] may have something to return. The
// first changes may not be signaled, so call News before waiting.
func (f *Folder) HasNews() <-chan struct{} {
	f.lock()
	defer f.mu.Unlock()
	return f.news
}

// markStaleLocked notes that some alerts may need to be shared again, and signals [Folder.HasNews].
func (f *Folder) markStaleLocked() {
	f.stale = true
	select {
	case f.news <- struct{}{}:
	default:
	}
}

// News returns the alerts to share that changed since the last call, and the keys of those to withdraw.
func (f *Folder) News() (changed []Shared, gone []string) {
	f.lock()
	defer f.mu.Unlock()
	if !f.stale {
		return nil, nil
	}
	f.stale = false
	now := f.Now()
	var list []*entry
	for _, r := range f.entries {
		if now.Sub(r.Alert.Last) < f.Quiet {
			list = append(list, r)
		}
	}
	slices.SortFunc(list, func(a, b *entry) int { return byLast(b.Alert, a.Alert) })
	keep := map[string]bool{}
	for _, r := range list[:min(len(list), maxShared)] {
		keep[r.Key] = true
		previous, known := f.lastShared[r.Key]
		current := sharedStateOf(r)
		if !known || previous.needsSharing(current) {
			f.lastShared[r.Key] = current
			changed = append(changed, r.shared())
		}
	}
	for key := range f.lastShared {
		if !keep[key] {
			delete(f.lastShared, key)
			gone = append(gone, key)
		}
	}
	return changed, gone
}

// shared returns the form of the alert that is sent to other nodes, which has a limited number of edges and omits their
// reasons.
func (r *entry) shared() Shared {
	s := Shared{Record: r.Record, Waits: !r.due.IsZero(), Evidence: maps.Clone(r.evidence)}
	s.Alert = s.Alert.clone()
	d := s.Alert.Details
	if omitted := len(d.Edges) - maxSharedEdges; omitted > 0 {
		d.Edges = d.Edges[:maxSharedEdges]
		d.More += omitted
		s.Edges = min(s.Edges, maxSharedEdges)
	}
	for i := range d.Edges {
		e := &d.Edges[i]
		e.Reason = ""
		e.Clients = e.Clients.first(max(1, maxOutsideClients/len(d.Edges))) // the edges share one limit
		s.By = append(s.By, e.by)
	}
	return s
}

// Hear records the state of an alert on another node. A nil s withdraws it.
func (f *Folder) Hear(node, key string, s *Shared) {
	f.lock()
	defer f.mu.Unlock()
	if s == nil || !s.valid() {
		delete(f.remote[key], node)
		if inherited := f.inherited[key][node]; inherited != nil {
			putRemote(f.remote, key, node, inherited)
		}
		if len(f.remote[key]) == 0 {
			delete(f.remote, key)
		}
		return
	}
	if f.remote[key] == nil && len(f.remote) >= maxRemoteAlerts+len(f.inherited) {
		return
	}
	remote := newRemoteAlert(node, s, f.Now())
	putRemote(f.remote, key, node, remote)
	f.noteRequestsLocked(remote.Alert.Details)
	if r := f.entries[key]; r != nil {
		r.adoptAckAndMute(remote.Alert.Details)
	}
}

// valid reports whether a received alert is complete, consistent and within the limits.
func (s *Shared) valid() bool {
	d := s.Alert.Details
	if d == nil || s.Alert.Client.Service == "" {
		return false
	}
	if s.Edges < 0 || s.Times < 0 {
		return false
	}
	if s.Times == 0 && !s.Sent.IsZero() {
		return false
	}
	return len(d.Edges) <= maxEdges && len(d.Frames) <= maxFrames && len(d.Advice) <= maxOwnAdvice && len(d.Affected) <= maxAffected
}

// newRemoteAlert sanitizes an alert of another node, and restores the counts by reporting end.
func newRemoteAlert(node string, s *Shared, now time.Time) *remoteAlert {
	remote := &remoteAlert{Shared: *s, at: now}
	a := &remote.Alert
	a.Node = node
	a.ID = a.ownID()
	if !isID(a.Details.Scan) {
		a.Details.Scan = ""
	}
	a.Reason = quote.Text(a.Reason)
	a.Advice = quote.Text(a.Advice)
	a.Fix = quote.Text(a.Fix)
	for i := range a.Details.Edges {
		e := &a.Details.Edges[i]
		if i < len(s.By) {
			e.by = s.By[i]
		} else {
			e.by[0] = e.Count // the reporting end is unknown
		}
	}
	return remote
}

// adoptAckAndMute copies a newer acknowledgement or mute from another node's alert.
func (r *entry) adoptAckAndMute(d *Details) {
	if d.Acked.After(r.Alert.Details.Acked) {
		r.ack(d.Acked)
	}
	if d.Muted.After(r.Alert.Details.Muted) {
		r.Alert.Details.Muted = d.Muted
		r.due = time.Time{}
		r.dirty = true
	}
}
