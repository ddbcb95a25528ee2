package observe

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// EdgeShareInterval is the interval at which nodes share changed edges.
const EdgeShareInterval = time.Second

// reviewShare limits the review of new edges to 1/reviewShare of the time.
const reviewShare = 10

// heldBatchDelay is how long newly held edges of one workload are batched into one alert.
const heldBatchDelay = 700 * time.Millisecond

// heldServerWait is how long a newly held edge waits for the node of its server, which may report it as denied.
const heldServerWait = 2*EdgeShareInterval + time.Second/2

// review holds the latest result of flow.Holds.
type review struct {
	mu       sync.Mutex
	ready    bool   // a review has run since the daemon started, so later results are new
	seen     uint64 // see [flow.Graph.News]
	remote   string // the versions of the other nodes' edges
	policies *desired.Policies
	probes   []flow.Probe
	next     time.Time // the earliest time of the next periodic review

	unreported []flow.Edge // suspicious, and not alerted yet
	reported   []flow.Probe
	reportAt   time.Time // when to alert about them; zero if there are none

	storing sync.Mutex // held while the learned state is written
}

// reviewIfDue reviews the learned edges if the time budget allows, and raises due alerts.
func (ob *Observer) reviewIfDue() {
	rv := &ob.review
	rv.mu.Lock()
	defer rv.mu.Unlock()
	now := time.Now()
	if now.After(rv.next) {
		ob.reviewLocked()
	}
	if !rv.reportAt.IsZero() && now.After(rv.reportAt) {
		ob.alertHeldLocked()
	}
	if now.Before(rv.next) || !rv.reportAt.IsZero() {
		ob.markDirty() // schedule another call
	}
}

// ReviewNow brings the review of learned edges up to date.
func (ob *Observer) ReviewNow() {
	ob.review.mu.Lock()
	defer ob.review.mu.Unlock()
	ob.reviewLocked()
}

func (ob *Observer) reviewLocked() {
	rv := &ob.review
	ob.hooks.Cluster.RemoteEdges()
	seen := ob.Graph.News()
	remote := fmt.Sprint(ob.hooks.Cluster.RemoteEdgesVersion(), ob.ArchiveVersion())
	policies := ob.desired.Snapshot().Policies
	if rv.ready && seen == rv.seen && remote == rv.remote && policies == rv.policies {
		return
	}
	began := time.Now()
	ob.Refresh()
	ob.nameLate()
	newlyHeld, probes := ob.updateHolds()
	ob.health.Warn("edges", strings.Join(ob.CapacityGaps(), "; "))
	if rv.ready {
		rv.unreported = append(rv.unreported, newlyHeld...)
		hasNews := len(rv.unreported) > 0 || len(probes) > len(rv.reported)
		if hasNews && rv.reportAt.IsZero() {
			rv.reportAt = time.Now().Add(heldBatchDelay)
			ob.markDirty()
		}
	} else {
		rv.reported = probes // a previous daemon has reported these
	}
	rv.ready = true
	rv.seen = seen
	rv.remote = remote
	rv.policies = policies
	rv.probes = probes
	rv.next = time.Now().Add(reviewShare * time.Since(began))
}

// updateHolds reviews the edges of the cluster, and applies the result to the graph, the baseline and the history.
func (ob *Observer) updateHolds() (newlyHeld []flow.Edge, probes []flow.Probe) {
	edges := ob.AllEdges().Edges()
	view := ob.index.View()
	holds, probes := flow.Holds(edges, view)
	for i := range edges {
		e := &edges[i]
		if _, held := holds[e.Key]; held && e.Requested() && ob.hasRule(view, e) {
			delete(holds, e.Key) // allowing a denied edge counts as a decision
		}
	}
	newlyHeld = ob.Graph.SetHolds(holds)
	masked := make(map[flow.Key]string, len(holds))
	for i := range edges {
		e := &edges[i]
		e.SetHold(holds[e.Key])
		withheld := e.Count() > 0 && !e.Allowed()
		if withheld || e.Unanswered() {
			masked[e.Key] = "held"
		}
	}
	ob.Baseline.Hold(masked)
	ob.history.Store(ob.history.Load().next(edges, ob.now()))
	return newlyHeld, probes
}

// nameLate names external hosts whose DNS response was processed after the connection.
func (ob *Observer) nameLate() {
	local := map[string]dataplane.Workload{}
	for _, w := range ob.dataplane.Workloads() {
		local[w.String()] = w
	}
	for _, e := range ob.Graph.Edges() {
		if e.Server.Kind != identity.World || !e.Server.Addr.IsValid() || len(e.Names.Items) > 0 {
			continue
		}
		for _, m := range e.Clients.Items {
			for _, name := range slices.Concat(lookups(local[m.What.String()], e.Server.Addr)...) {
				ob.Graph.NameHost(e.Key, name) // the first outside name moves the edge
			}
		}
	}
}

// alertHeldLocked raises one alert for each local workload that is learning and has newly suspicious edges.
func (ob *Observer) alertHeldLocked() {
	rv := &ob.review
	newlyHeld, later := ob.stillHeld(rv.unreported)
	alerts := ob.heldAlerts(newlyHeld)
	for _, p := range rv.probes {
		if rv.probed(p) || !ob.learns(p.Service) || ob.dataplane.Find(p.Client.String()) == nil {
			continue
		}
		a := ob.alertFor(alerts, p.Client, p.Service)
		a.Kind = alert.PortScan
		a.Severity = alert.High
		a.Ports = p.Ports
		a.First = p.First
		a.Last = p.Last
		a.Reason = fmt.Sprintf("%s tried %d closed ports during learning, starting with %s", p.Client, p.Ports, p.Server)
	}
	for _, a := range alerts {
		switch held := a.Count; {
		case a.Kind == alert.PortScan && held > 0:
			a.Reason += fmt.Sprintf("; %d other connections from that time are held back", held)
		case held > 1:
			a.Reason += fmt.Sprintf("; %d more like it", held-1)
		}
		a.Count = max(a.Count, 1)
		ob.alerts.Send(*a)
	}
	rv.unreported = later
	rv.reported = rv.probes
	rv.reportAt = time.Time{}
	if len(later) > 0 {
		rv.reportAt = time.Now().Add(heldBatchDelay)
	}
}

// heldAlerts returns an alert for each client workload. It describes the first of its held edges, and counts all.
func (ob *Observer) heldAlerts(held []flow.Edge) map[flow.Member]*alert.Alert {
	alerts := map[flow.Member]*alert.Alert{}
	for i := range held {
		e := &held[i]
		if !ob.needsHeldAlert(e) {
			continue
		}
		a := ob.alertFor(alerts, e.Clients.Items[0].What, e.Client.Service)
		if a.Count == 0 {
			a.Server = alert.Party{Service: e.Server.String(), Addr: e.Server.Addr}
			a.Protocol = e.Protocol
			a.Port = e.Port
			a.First = e.First
			a.Reason = fmt.Sprintf("%s is held back while learning: %s", e.Key, e.Held)
		}
		a.Count++
		a.Last = ordered.Later(a.Last, e.Last)
	}
	return alerts
}

// needsHeldAlert reports whether the client of a held edge is a local workload that is learning. Outside mode learn, an edge
// that a rule allows needs no alert.
func (ob *Observer) needsHeldAlert(e *flow.Edge) bool {
	localClient := e.Client.Kind == identity.Pod && e.AtClient.Heard != 0 && len(e.Clients.Items) > 0
	if !localClient || !ob.learns(e.Client.Service) {
		return false
	}
	return ob.desired.Snapshot().Modes.Of(e.Client.Service) == policy.Learn || !ob.hasRule(ob.index.View(), e)
}

// alertFor returns the alert of a client workload, after adding it to alerts if it has none.
func (ob *Observer) alertFor(alerts map[flow.Member]*alert.Alert, client flow.Member, service identity.Service) *alert.Alert {
	if alerts[client] == nil {
		alerts[client] = &alert.Alert{
			Kind:     alert.NewEdge,
			Severity: alert.Medium,
			Node:     ob.cfg.Node,
			Verdict:  policy.Allow,
			Time:     ob.now(),
			Client:   alert.Party{Service: service.String(), Workload: client.String()},
			Advice:   "accept or refuse the held connections: bulkhead review --service " + service.String(),
		}
	}
	return alerts[client]
}

// stillHeld drops edges that are no longer held and defers those that the node of the server has not reported.
func (ob *Observer) stillHeld(list []flow.Edge) (held, later []flow.Edge) {
	if len(list) == 0 {
		return nil, nil
	}
	byKey := map[flow.Key]*flow.Edge{}
	edges := ob.AllEdges().Edges()
	for i := range edges {
		byKey[edges[i].Key] = &edges[i]
	}
	for _, e := range list {
		current := byKey[e.Key]
		if current == nil || !current.Waits() {
			continue
		}
		serverSilent := current.Server.Kind == identity.Pod && current.AtServer == (flow.Tally{})
		if serverSilent && ob.now().Sub(e.First) < heldServerWait {
			later = append(later, e)
		} else {
			held = append(held, e)
		}
	}
	return held, later
}

// probed reports whether an alert was already raised for a scanning workload.
func (rv *review) probed(p flow.Probe) bool {
	return slices.ContainsFunc(rv.reported, func(o flow.Probe) bool { return o.Client == p.Client })
}
