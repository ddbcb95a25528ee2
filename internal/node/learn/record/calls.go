package record

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Call is a flow record with its ends.
type Call struct {
	Row        api.Flow // without the mode, and without a rule unless no policy is responsible
	Record     flow.Record
	Workload   *identity.Workload // the reporting end; nil if it is gone
	Connection policy.Connection
	State      *desired.Snapshot
	Decision   policy.SideDecision // of the reporting end in State
}

// Add records a call. It returns the row with the mode and the rule that applied to the packets.
func (r *Recorder) Add(c *Call) api.Flow {
	e := r.attribute(c)
	live := e.Flow
	live.Time, live.Last = c.Row.Time, time.Time{}

	r.mu.Lock()
	defer r.mu.Unlock()
	w := r.workloads[c.Record.Workload]
	mayStayOpen := c.Record.Protocol == identity.TCP && c.Record.Verdict != policy.Deny
	if w != nil && mayStayOpen {
		w.idle = false
		key := socketOf(&c.Record)
		open := w.open[key]
		hasOtherOwner := open != nil && (open.ClientWorkload != e.ClientWorkload || open.ServerWorkload != e.ServerWorkload)
		if hasOtherOwner {
			delete(w.open, key)
		}
	}
	if c.Record.Late {
		r.addLateLocked(lateCall{e, c.Workload})
	} else {
		r.addLocked(e, c.Workload)
	}
	return live
}

// AddLookup records the row of a DNS lookup by a workload.
func (r *Recorder) AddLookup(row api.Flow, w *identity.Workload) {
	row.Node, row.Time, row.Last = r.env.Config.Node, stamp(row.Time), stamp(row.Time)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.addLocked(entry{Flow: row, outside: true}, w)
}

// lateCall is a call that was found in the kernel's sets, with the time and the whole count of its element.
type lateCall struct {
	entry
	reporter *identity.Workload
}

// addLateLocked adds a late call, unless the previous daemon has written it. The graph filters most of these, but a
// restored one has forgotten them. The answer is known once the files are loaded.
func (r *Recorder) addLateLocked(c lateCall) {
	loaded := r.written != nil
	switch {
	case !loaded && r.enabled() && len(r.late) < maxRows:
		r.late = append(r.late, c)
	case !loaded || !c.Last.Before(*r.written):
		r.addLocked(c.entry, c.reporter)
	}
}

// addLocked adds a call to the batch, and returns its row or nil.
func (r *Recorder) addLocked(e entry, reporter *identity.Workload) *entry {
	if !r.enabled() {
		return nil
	}
	row := r.calls.add(&e)
	if row == nil || row.Folded {
		gap := api.Gap{Time: e.Time, Last: e.Last, Reason: api.GapFolded, Affects: api.RecordCalls, Count: e.Count}
		if row == nil {
			gap.Reason = api.GapLost
		}
		r.addGapLocked(gapOf(reporter, gap))
	}
	return row
}

// attribute returns the row of a call under the rules that decided it.
func (r *Recorder) attribute(c *Call) entry {
	e := entry{Flow: c.Row, outside: c.Connection.Client.Workload == nil}
	if c.Record.Direction != policy.Ingress {
		e.outside = c.Connection.Server.Kind != identity.Pod && c.Connection.Server.Kind != identity.VIP
	}
	e.Node = r.env.Config.Node
	e.Last = stamp(c.Record.Time)
	e.Time = ordered.Earlier(stamp(cmp.Or(c.Record.CountedSince, c.Record.Time)), e.Last)
	if c.Workload == nil {
		return e
	}

	candidates := r.candidates(c)
	e.Mode, e.version = candidates[0].mode.String(), candidates[0].version
	if e.Rule != "" || c.Record.Event == flow.Spoof || c.Record.Event == flow.Raw {
		return e
	}

	// The kernel's verdict is the fact. If no candidate explains it, the row names no rule.
	direction := cmp.Or(c.Record.Direction, policy.Egress) // as in policy.Decision.Side
	for _, rules := range candidates {
		side := c.Decision
		if rules.set != c.State.SetOf(c.Workload.ID) {
			side = rules.set.EvaluateSide(c.State.View, c.Connection, direction)
		}
		if side.Under(rules.mode) == c.Record.Verdict {
			e.decidedBy(rules, side)
			e.causeQuery = &causeQuery{c.Workload, c.Connection, direction, rules.mode, c.Record.Verdict, rules.quarantined}
			break
		}
	}
	return e
}

// candidates returns the rules that may have decided a call, the likeliest first. A record can arrive after its rules
// were replaced, or before new ones are confirmed.
func (r *Recorder) candidates(c *Call) []rules {
	set := c.State.SetOf(c.Workload.ID)
	next := rules{set: set, mode: c.State.ModeOf(resolve.PodPeer(c.Workload)), quarantined: set != c.State.Policies.Set}

	r.mu.Lock()
	defer r.mu.Unlock()
	w := r.workloads[c.Workload.ID]
	if w == nil || w.active.set == nil {
		return []rules{next}
	}
	next.version, next.since = w.active.version+1, stamp(c.Record.Time)
	switch {
	case w.previous.set == nil:
		return []rules{w.active, next}
	case c.Record.Time.Before(w.active.since):
		return []rules{w.previous, w.active}
	case c.Record.CountedSince.IsZero() || !c.Record.CountedSince.Before(w.active.since):
		return []rules{w.active, next, w.previous}
	}
	return []rules{w.active, w.previous, next}
}

func (e *entry) decidedBy(rules rules, side policy.SideDecision) {
	e.Mode, e.version, e.Rule = rules.mode.String(), rules.version, side.Rule
	if side.Rule == "" {
		e.Rule = strings.Join(side.Policies, ", ")
	}

	keys := side.Isolators
	if side.By.Name != "" {
		keys = []policy.Key{side.By}
	}
	var names []string
	for _, k := range keys {
		names = append(names, strings.TrimPrefix(k.Namespace+"/"+k.Name, "/"))
	}
	e.Policies = strings.Join(names, ",")

	// The interval of a counter may reach beyond the lifetime of the rules. It must end before any call that met the next
	// ones. A logged packet has its own time, which is also its first.
	if !rules.until.IsZero() {
		end := ordered.Earlier(ordered.Later(e.Time, rules.earliestUntil), rules.until)
		e.Last = ordered.Earlier(e.Last, end)
	}
	e.Time = ordered.Earlier(ordered.Later(e.Time, rules.since), e.Last)
}

// socket identifies the established connections of a workload with one peer and port.
type socket struct {
	client, server netip.Addr
	port           uint16
}

func socketOf(r *flow.Record) socket { return socket{r.Client, r.Server, r.Port} }

// listOpen records the established connections, which the rules count only at their start. The caller holds ioLock.
func (r *Recorder) listOpen() {
	r.mu.Lock()
	busy := map[string]*workload{}
	for id, w := range r.workloads {
		if w.active.set != nil && (!w.idle || len(w.open) > 0) {
			busy[id] = w
			w.idle = true // until its next call
		}
	}
	r.mu.Unlock()

	for _, id := range slices.Sorted(maps.Keys(busy)) {
		r.listOpenOf(id, busy[id])
	}
}

func (r *Recorder) listOpenOf(id string, w *workload) {
	records, complete := r.hooks.Open(id)
	now := r.now()
	open, others := r.extendOpen(w, records, now)
	calls := r.hooks.Identify(id, others)
	entries := make([]entry, len(calls))
	for i := range calls {
		entries[i] = r.attribute(&calls[i])
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	listed := ordered.Earlier(cmp.Or(w.listed, now), now)
	for i, e := range entries {
		c := &calls[i]
		key := socketOf(&c.Record)
		e.Open, e.Count, e.Time, e.Last = true, 0, now, now

		// A connection that was open at the last listing covers the time since, in two rows if the rules have changed.
		if before := w.open[key]; before != nil {
			e.Time = ordered.Earlier(ordered.Later(listed, w.active.since), now)
			if before.version != e.version {
				rest := *before
				rest.Count, rest.Estimated, rest.Time, rest.Last = 0, false, listed, e.Time
				r.addLocked(rest, c.Workload)
			}
		}
		open[key] = r.addLocked(e, c.Workload)
	}
	r.closeLocked(w, open, now)
	w.open, w.listed = open, now

	if !complete {
		w.idle = false
		r.addGapLocked(gapOf(w.identity, api.Gap{Time: listed, Last: now, Reason: api.GapLost, Affects: api.RecordCalls}))
	}
}

// closeLocked extends the rows of the connections that have ended since the last listing to the latest time at which
// they may have been open. If the rules have changed, that is the change, which may have closed them.
func (r *Recorder) closeLocked(w *workload, remaining map[socket]*entry, now time.Time) {
	for key, row := range w.open {
		_, remains := remaining[key]
		if remains || row == nil {
			continue
		}
		e := *row
		e.Count, e.Estimated, e.Time, e.Last = 0, true, ordered.Earlier(w.listed, now), now
		if e.version != w.active.version {
			e.Last = ordered.Later(e.Time, w.active.earliestSince)
		}
		r.addLocked(e, w.identity)
	}
}

// extendOpen extends the rows of the connections that were already open under the same rules, which need no evaluation.
// It returns these rows, and the other connections.
func (r *Recorder) extendOpen(w *workload, records []flow.Record, now time.Time) (open map[socket]*entry, others []flow.Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	open = make(map[socket]*entry, len(records))
	for _, record := range records {
		key := socketOf(&record)
		before := w.open[key]
		if before == nil || before.Folded || before.version != w.active.version || before.Verdict != record.Verdict.String() {
			others = append(others, record)
			continue
		}
		e := *before
		e.Count, e.Estimated, e.Time, e.Last = 0, false, ordered.Earlier(w.listed, now), now
		open[key] = r.addLocked(e, w.identity)
	}
	return open, others
}
