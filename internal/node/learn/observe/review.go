package observe

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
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
	named    uint64 // the generation of the view that the local edges were last named with
	remote   string // the versions of the other nodes' edges
	policies *desired.Policies
	probes   []flow.Probe
	next     time.Time // the earliest time of the next periodic review

	unreported []flow.Edge  // suspicious, and not alerted yet
	reported   []flow.Probe // the probes that were already alerted
	reportAt   time.Time    // when to alert about new edges and probes; zero if there are none

	reverted revertedChanges // has its own lock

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

// nameLocal is the part of a review that only this node can do: it corrects the ends of its own edges.
func (ob *Observer) nameLocal() {
	ob.review.mu.Lock()
	defer ob.review.mu.Unlock()
	ob.Refresh()
	ob.nameLate()
}

// reviewLocked reviews the edges if they or the policies have changed, and schedules the alerts about newly held ones.
func (ob *Observer) reviewLocked() {
	rv := &ob.review
	ob.hooks.Cluster.RemoteEdges() // called only because it refreshes RemoteEdgesVersion

	// The owner of a recorded address may have become known.
	if generation := ob.index.View().Generation; generation != rv.named {
		rv.named = generation
		ob.Refresh()
	}

	seen := ob.Graph.News()
	remote := fmt.Sprint(ob.hooks.Cluster.RemoteEdgesVersion(), ob.ArchiveVersion())
	policies := ob.desired.Snapshot().Policies
	reverted := rv.reverted.take()
	changed := policies != rv.policies || len(reverted) > 0
	if rv.ready && seen == rv.seen && remote == rv.remote && !changed {
		return
	}
	began := time.Now()
	ob.Refresh()
	ob.nameLate()
	if changed {
		ob.withdraw(cmp.Or(rv.policies, policies), reverted)
	}
	newlyHeld, probes := ob.updateHolds()
	ob.health.Warn("edges", strings.Join(ob.CapacityGaps(), "; "))
	if rv.ready {
		rv.unreported = append(rv.unreported, newlyHeld...)
		hasNews := len(rv.unreported) > 0 || slices.ContainsFunc(probes, func(p flow.Probe) bool { return !rv.alertedAbout(p) })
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

// updateHolds reviews the edges of the cluster, and applies the result to the graph and both baselines.
func (ob *Observer) updateHolds() (newlyHeld []flow.Edge, probes []flow.Probe) {
	edges := ob.UnreviewedEdges().Edges()
	view := ob.index.View()
	holds, probes := flow.Holds(edges, view)
	for i := range edges {
		e := &edges[i]
		if holds[e.Key].Reason == reasonRefusedHost {
			delete(holds, e.Key) // it lasts only as long as the refusal
		}
		if _, held := holds[e.Key]; held && e.Requested() && ob.hasRule(view, e) {
			delete(holds, e.Key) // adding a rule for an edge that policy denied counts as accepting it
		}
		ob.holdUndone(holds, view, e)
		ob.followAcknowledgement(e)
	}
	ob.holdRefusedHosts(holds, view, edges)
	newlyHeld = ob.SetHolds(edges, holds)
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
	ob.derivedBaseline.Store(ob.derivedBaseline.Load().next(edges, ob.now()))
	return newlyHeld, probes
}
