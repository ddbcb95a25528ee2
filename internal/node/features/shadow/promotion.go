package shadow

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

const (
	// preparedFor is how long the counts that PreparePromotion collected stay valid for a promotion.
	preparedFor = time.Minute
	// armedPoll is the interval at which other nodes are queried for a shadow that awaits automatic promotion.
	armedPoll = 10 * time.Second
)

// PreparePromotion queries all nodes for CheckPromotion, which runs under the lock of changes and must not wait for
// the network.
func (tr *Tracker) PreparePromotion(ctx context.Context) {
	if c, err := tr.Collect(ctx, api.AllNodes); err == nil {
		tr.prepared.Store(c)
	}
}

// CheckPromotion implements the hook of the same name in package desired.
func (tr *Tracker) CheckPromotion(snap *desired.Policies, refs []store.PolicyRef,
	after uint64) (map[store.PolicyRef]*store.Evidence, []string, error) {
	missing := tr.missing(snap, refs, after)
	if after == 0 && len(missing) > 0 {
		return nil, nil, api.Errorf(api.Conflict, "%s stays a shadow: %s; to apply it anyway: --now",
			refs[0].Key, strings.Join(missing, "; "))
	}
	seen := map[store.PolicyRef]*store.Evidence{}
	for _, ref := range refs {
		seen[ref] = tr.shadows.copyOf(ref)
		if seen[ref] == nil {
			return nil, nil, api.Errorf(api.NotFound, "%s has no evidence yet; try again later", ref)
		}
	}
	return seen, missing, nil
}

// arm schedules shadows for automatic promotion after a number of connections.
func (s *shadows) arm(thresholds map[store.PolicyRef]uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ref, after := range thresholds {
		if e := s.seen[ref]; e != nil {
			e.After = after
		}
	}
}

// promoteArmed promotes the scheduled shadows that now have enough evidence.
func (tr *Tracker) promoteArmed(ctx context.Context) {
	armed := tr.shadows.armed()
	if len(armed) == 0 {
		return
	}
	if c := tr.prepared.Load(); c != nil && time.Since(c.at) < armedPoll && !tr.hub.Alone() {
		return
	}
	tr.PreparePromotion(ctx)
	tr.promoteJudged(ctx, armed)
}

// armed lists the shadows that await automatic promotion.
func (s *shadows) armed() []store.PolicyRef {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []store.PolicyRef
	for ref, e := range s.seen {
		if e.After > 0 {
			out = append(out, ref)
		}
	}
	return out
}

// missing lists the reasons why shadows cannot be promoted together.
func (tr *Tracker) missing(snap *desired.Policies, refs []store.PolicyRef, need uint64) []string {
	c := tr.prepared.Load()
	changed := func(ref store.PolicyRef) bool { return c.texts[ref.StoreKey()] != store.HashOf(snap.ByRef[ref].Text) }
	if c == nil || time.Since(c.at) > preparedFor || slices.ContainsFunc(refs, changed) {
		return []string{"its evidence has not been collected yet"}
	}
	return append(c.unproven(refs, need), c.stillDenied(snap, refs, tr.observer.Edges())...)
}

// evidence returns the merged evidence of a shadow, or nil.
func (c *Counts) evidence(ref store.PolicyRef) *store.Evidence {
	if u := c.used[ref.StoreKey()]; u != nil {
		return u.Evidence
	}
	return nil
}

// unproven lists what the evidence of shadows still lacks: the counts of a node, enough connections, enough time, or a
// phase in the life of a service. need is the required number of connections. If it is 0, the shadow's own threshold
// applies, or else the configured one.
func (c *Counts) unproven(refs []store.PolicyRef, need uint64) []string {
	var out []string
	cfg := c.tr.cfg
	if c.only != "" {
		out = append(out, "only node "+c.only+" was asked, and promotion needs the evidence of all nodes")
	}
	for _, ref := range refs {
		e := c.evidence(ref)
		if e == nil {
			return append(out, "it has seen nothing yet")
		}
		if nodes := c.uncounted(ref); len(nodes) > 0 {
			out = union(out, "there is no evidence from "+apirow.FirstNames(nodes)+" (see bulkhead status)")
		}
		if need := cmp.Or(need, e.After, cfg.PromoteConnections); e.Passed < need {
			out = append(out, fmt.Sprintf("%d of %d connections would pass so far", e.Passed, need))
		}
		if age := c.tr.now().Sub(e.Since); age < cfg.PromoteAge {
			out = append(out, fmt.Sprintf("it has been a shadow for %v of %v", age.Round(time.Second), cfg.PromoteAge))
		}
		out = append(out, c.used[ref.StoreKey()].unseenPhases()...)
	}
	return out
}

// unseenPhases lists the phases in the life of the selected services that a shadow has not seen.
func (u *use) unseenPhases() []string {
	unseen := map[identity.Service]bool{}
	for _, s := range u.Selected {
		if !slices.Contains(u.Started, s) {
			unseen[s] = true
		}
	}
	steady := uint64(0)
	for _, p := range u.Evidence.Phases {
		steady += p.Steady
		if p.Start {
			delete(unseen, p.Service)
		}
	}
	var out, names []string
	if steady == 0 {
		out = append(out, fmt.Sprintf("no connection was seen from a workload older than %v", startPhase))
	}
	for _, s := range resolve.SortedServices(unseen) {
		names = append(names, s.String())
	}
	if len(names) > 0 {
		out = append(out, fmt.Sprintf("no workload of %s has started since it was applied", apirow.FirstNames(names)))
	}
	return out
}

// stillDenied lists the edges seen since the shadows were applied that promoting only these shadows would deny. It
// previews the promotion with the recorded and the given edges.
func (c *Counts) stillDenied(snap *desired.Policies, refs []store.PolicyRef, edges []flow.Edge) []string {
	denies := func(ref store.PolicyRef) bool {
		e := c.evidence(ref)
		return e != nil && e.Denied > 0
	}
	if len(edges) == 0 && !slices.ContainsFunc(refs, denies) {
		return nil
	}
	var out []string
	for _, ref := range refs {
		if e := c.evidence(ref); e != nil && e.Beyond > 0 {
			out = append(out, fmt.Sprintf("%d differences were not recorded individually because the limit was reached", e.Beyond))
		}
	}
	base := c.tr.stateAt(c.tr.index.View())
	plan := change.New(base.With(snap, base.Modes), snap.Time)
	if err := plan.Finish(); err != nil {
		return append(out, err.Error())
	}
	preview := impact.Of(plan.Promoting(refs...), &impact.Evidence{View: base.View, Edges: c.edgesSince(refs, edges)}, "")
	for _, row := range slices.Concat(preview.Breaks, preview.Denies) {
		if !row.Already {
			last := row.Last.UTC().Format(time.RFC3339)
			out = append(out, fmt.Sprintf("it would deny %s (x%d, last at %s): %s",
				apirow.NameOfRow(&row.Edge), row.Count, last, row.Reason))
		}
	}
	return out
}

// edgesSince returns the edges that the shadows would have denied, followed by the other learned edges that were used
// since the first of the shadows was applied.
func (c *Counts) edgesSince(refs []store.PolicyRef, learned []flow.Edge) (out []flow.Edge) {
	recorded := map[flow.Key]int{} // indexes into out
	first := c.tr.now()
	for _, ref := range refs {
		e := c.evidence(ref)
		if e == nil {
			continue
		}
		first = ordered.Earlier(first, e.Since)
		for _, x := range e.Edges {
			if _, listed := recorded[x.Key]; !listed && !x.Opened {
				recorded[x.Key] = len(out)
				out = append(out, flow.Edge{Key: x.Key, First: x.First, Last: x.Last, AtServer: flow.Tally{Allowed: x.Count}})
			}
		}
	}
	for _, e := range learned {
		if i, listed := recorded[e.Key]; listed {
			out[i].Decision = e.Decision
		} else if e.Allowed() && e.Last.After(first) {
			out = append(out, e)
		}
	}
	return out
}
