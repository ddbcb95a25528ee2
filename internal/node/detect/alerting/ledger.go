package alerting

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// Each node adds the alerts that it has sent to the ledger. While it runs, it answers for them itself. Once it does not,
// the others list them from the ledger, and can acknowledge and mute them as before. A new machine with the same name has
// to fetch the ledger before it can answer for them, so the others go on listing those of its predecessor.

const (
	// keepOpen and keepClosed are how long the ledger keeps an alert after its last event or its acknowledgement.
	keepOpen   = 35 * 24 * time.Hour
	keepClosed = 7 * 24 * time.Hour
	// maxReports limits the nodes whose reports of one alert are kept. A node continues the reports of removed ones.
	maxReports = 4
)

// reports is the ledger's record of one alert, by node.
type reports map[string]report

// report is the state of an alert on one node.
type report struct {
	At    time.Time     `json:"at"`              // the later one wins
	State *alert.Shared `json:"state,omitempty"` // nil: the node has removed it
}

var reportRules = ledger.Rules[reports]{Merge: mergeReports, Until: reports.until, Bytes: 4 << 20}

func mergeReports(a, b reports) reports {
	out := reports{}
	maps.Copy(out, a)
	for node, r := range b {
		if r.At.After(out[node].At) && (r.State == nil || r.State.Alert.Details != nil) {
			out[node] = r
		}
	}
	newestFirst := func(x, y string) int {
		removed := ordered.CompareBool(out[x].State == nil, out[y].State == nil)
		return cmp.Or(removed, out[y].At.Compare(out[x].At), cmp.Compare(x, y))
	}
	for _, node := range slices.SortedFunc(maps.Keys(out), newestFirst)[min(len(out), maxReports):] {
		delete(out, node)
	}
	return out
}

// marked returns a copy of one state with the latest acknowledgement and mute of any node. A running node does not share
// these itself if the alert is old.
func (rs reports) marked(s *alert.Shared) *alert.Shared {
	out, d := *s, *s.Alert.Details
	for _, r := range rs {
		if r.State != nil {
			d.Acked = ordered.Later(d.Acked, r.State.Alert.Details.Acked)
			d.Muted = ordered.Later(d.Muted, r.State.Alert.Details.Muted)
		}
	}
	out.Alert.Details = &d
	return &out
}

func (rs reports) until() time.Time {
	var sent, last, acked, muted, removed time.Time
	for _, r := range rs {
		if r.State == nil {
			removed = ordered.Later(removed, r.At)
			continue
		}
		a := &r.State.Alert
		sent, last = ordered.Later(sent, a.Time), ordered.Later(last, a.Last)
		acked, muted = ordered.Later(acked, a.Details.Acked), ordered.Later(muted, a.Details.Muted)
	}

	keep := keepClosed
	if sent.After(acked) {
		keep = keepOpen
	}
	latest := slices.MaxFunc([]time.Time{sent, last, acked, removed}, time.Time.Compare)
	return ordered.Later(latest.Add(keep), muted)
}

// exchange is the state of the last exchange with the ledger. [Manager.storing] guards it.
type exchange struct {
	added   map[string]*alert.Shared // by key, for the retained alerts; the ledger may have dropped this node's report
	version uint64                   // of the reports that were inherited
	alive   map[string]time.Time     // the nodes that ran then; see [Manager.running]
}

// endsWithNode reports whether an alert is about the disk or the configuration of the node that raised it.
func endsWithNode(a *alert.Alert) bool {
	return a.Kind == alert.State || a.Kind == alert.InvalidConfig
}

// addToLedger adds the state of changed and removed alerts to the ledger, unless only their counts have grown a little.
func (am *Manager) addToLedger(changed []alert.Record, removed []string) {
	if am.reports == nil {
		return
	}
	keys := slices.Clone(removed)
	for _, r := range changed {
		keys = append(keys, r.Key)
	}
	for _, key := range keys {
		kept, own := am.reports.Get(key)[am.cfg.Node], am.alerts.List.SentState(key)
		added := cmp.Or(am.exchanged.added[key], kept.State)
		switch {
		case own == nil:
			delete(am.exchanged.added, key)
			if kept.State == nil {
				continue
			}
		case endsWithNode(&own.Alert), added != nil && !own.Outdates(added):
			continue
		default:
			am.exchanged.added[key] = own
		}
		am.reports.Add(key, reports{am.cfg.Node: {At: ordered.Later(am.now(), kept.At.Add(1)), State: own}})
	}
}

// running returns the other nodes that run, with the time since which each has its state. That is zero if it is not known.
func (am *Manager) running() map[string]time.Time {
	alive, _ := am.hub.Nodes()
	out := make(map[string]time.Time, len(alive))
	for _, node := range alive[1:] {
		out[node] = am.hooks.StateSince(node)
	}
	return out
}

// inherit lists the alerts of the machines that do not run. This node takes back its own if it has lost its state.
func (am *Manager) inherit() {
	version := am.reports.Version()
	if version == 0 {
		return
	}
	alive := am.running()
	if version == am.exchanged.version && maps.EqualFunc(alive, am.exchanged.alive, time.Time.Equal) {
		return
	}
	am.exchanged.version, am.exchanged.alive = version, alive

	byKey := map[string]map[string]*alert.Shared{}
	for key, rs := range am.reports.All() {
		for node, r := range rs {
			since := alive[node]
			runs := node == am.cfg.Node || !since.IsZero() && !r.At.Before(since)
			switch {
			case r.State == nil:
			case node == am.cfg.Node && r.At.Before(am.created):
				am.alerts.List.Reclaim(key, r.State)
			case !runs && byKey[key] == nil:
				byKey[key] = map[string]*alert.Shared{node: rs.marked(r.State)}
			case !runs:
				byKey[key][node] = rs.marked(r.State)
			}
		}
	}
	am.alerts.List.Inherit(byKey)
}
