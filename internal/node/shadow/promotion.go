package shadow

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/base/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/base/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// CheckPromotion implements the hook of the same name in package desired.
func (tr *Tracker) CheckPromotion(snap *desired.Policies, of []store.PolicyRef, after uint64) (map[store.PolicyRef]*store.Evidence, []string, error) {
	for _, at := range of {
		if node := tr.shadowElsewhere(snap, at); node != "" {
			return nil, nil, api.Errorf(api.Conflict, "%s stays a shadow: %s, or --now", at.Key, tr.seenOn(node))
		}
	}
	missing := tr.missing(snap, of, after)
	if after == 0 && len(missing) > 0 {
		return nil, nil, api.Errorf(api.Conflict, "%s stays a shadow: %s; to apply it anyway: --now", of[0].Key, strings.Join(missing, "; "))
	}
	seen := map[store.PolicyRef]*store.Evidence{}
	for _, at := range of {
		if seen[at] = tr.shadows.of(at); seen[at] == nil {
			return nil, nil, api.Errorf(api.NotFound, "%s has no evidence yet; try again later", at)
		}
	}
	return seen, missing, nil
}

// shadowElsewhere names a node that has evidence for a shadow that selects no local workload.
func (tr *Tracker) shadowElsewhere(snap *desired.Policies, at store.PolicyRef) (node string) {
	for _, w := range tr.index.View().Workloads {
		if !snap.Shadows.Has(at, w) {
			continue
		}
		if w.Local {
			return ""
		}
		if node == "" || w.Node != "" && w.Node < node {
			node = w.Node
		}
	}
	return node
}

// arm lets shadows be enforced by themselves after so many connections.
func (s *shadows) arm(of map[store.PolicyRef]uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for at, after := range of {
		if e := s.seen[at]; e != nil {
			e.After = after
		}
	}
}

// promoteArmed applies those shadows that waited for evidence and have it now.
func (tr *Tracker) promoteArmed(ctx context.Context) {
	for _, at := range tr.shadows.armed() {
		err := tr.desired.Update(ctx, desired.CauseEvidence, func(p *desired.Plan) error {
			e := tr.shadows.of(at)
			if e == nil || e.After == 0 || tr.desired.PendingRow() != nil || len(tr.missing(p.Before, []store.PolicyRef{at}, e.After)) > 0 {
				return desired.ErrSkip
			}
			p.Cause += " of " + count.Of(e.Passed, "connection", "connections")
			return p.Promote(at.Key)
		})
		if errors.Is(err, desired.ErrSkip) {
			continue
		}
		text := ""
		if err != nil {
			text = fmt.Sprintf("%s has enough evidence but cannot be enforced: %v", at, err)
		}
		tr.health.Warn("promote "+at.StoreKey(), text)
	}
}

// armed lists the shadows that have the connections they wait for.
func (s *shadows) armed() []store.PolicyRef {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []store.PolicyRef
	for at, e := range s.seen {
		if e.After > 0 && e.Passed >= e.After {
			out = append(out, at)
		}
	}
	return out
}

// neededFor is how many connections a shadow is to see pass.
func (tr *Tracker) neededFor(e *store.Evidence) uint64 {
	if e.After > 0 {
		return e.After
	}
	return tr.cfg.PromoteConnections
}

// missing lists the reasons why shadows cannot be promoted together.
func (tr *Tracker) missing(snap *desired.Policies, of []store.PolicyRef, need uint64) []string {
	return append(tr.unproven(snap, of, need), tr.stillDenied(snap, of, tr.observer.Edges())...)
}

// seenOn reports whether another node knows what a shadow has seen.
func (tr *Tracker) seenOn(node string) string {
	return fmt.Sprintf("it selects no workload of node %s, which has no evidence for it; run the command on node %s", tr.cfg.Node, node)
}

// unproven lists the evidence that shadows lack: connections (need, or the configured number), a life phase, or
// time.
func (tr *Tracker) unproven(snap *desired.Policies, of []store.PolicyRef, need uint64) []string {
	var out []string
	for _, at := range of {
		e := tr.shadows.of(at)
		if e == nil {
			return append(out, "it has seen nothing yet")
		}
		if node := tr.shadowElsewhere(snap, at); node != "" {
			out = append(out, tr.seenOn(node))
			continue
		}
		if need == 0 {
			need = tr.neededFor(e)
		}
		if e.Passed < need {
			out = append(out, fmt.Sprintf("%d of %d connections would pass so far", e.Passed, need))
		}
		if age := tr.now().Sub(e.Since); age < tr.cfg.PromoteAge {
			out = append(out, fmt.Sprintf("it has been a shadow for %v of %v", age.Round(time.Second), tr.cfg.PromoteAge))
		}
		out = append(out, tr.unseenPhases(snap, at, e)...)
	}
	return out
}

// unseenPhases says which phases in the life of the selected services were not seen.
func (tr *Tracker) unseenPhases(snap *desired.Policies, at store.PolicyRef, e *store.Evidence) []string {
	phases := map[identity.Service]store.ServicePhase{}
	steady := uint64(0)
	for _, p := range e.Phases {
		phases[p.Service] = p
		steady += p.Steady
	}
	var out []string
	if steady == 0 {
		out = append(out, fmt.Sprintf("no connection was seen from a workload older than %v", startPhase))
	}
	unseen := map[identity.Service]bool{}
	for _, w := range tr.index.View().Workloads {
		if !w.Local || !snap.Shadows.Has(at, w) || phases[w.Service].Start {
			continue
		}
		if _, told := unseen[w.Service]; !told {
			unseen[w.Service] = true
		}
		if tr.startSeen(w.ID) && !w.Since.Before(e.Since) {
			unseen[w.Service] = false
		}
	}
	var names []string
	for _, s := range resolve.SortedServices(unseen) {
		if unseen[s] {
			names = append(names, s.String())
		}
	}
	if len(names) > 0 {
		out = append(out, fmt.Sprintf("no workload of %s has started since it was applied", apirow.FirstNames(names)))
	}
	return out
}

// stillDenied lists the edges seen since the shadows were applied that promoting only these shadows would deny. It
// evaluates the recorded and the given edges against the current policies.
func (tr *Tracker) stillDenied(snap *desired.Policies, of []store.PolicyRef, edges []flow.Edge) []string {
	if len(edges) == 0 && !slices.ContainsFunc(of, tr.shadows.denies) {
		return nil
	}
	view := tr.index.View()
	var seen []simulate.Edge
	kept := map[flow.Key]bool{}
	first := tr.now()
	var out []string
	for _, at := range of {
		e := tr.shadows.of(at)
		if e == nil {
			continue
		}
		if e.Since.Before(first) {
			first = e.Since
		}
		for _, x := range e.Edges {
			if !x.Opened && !kept[x.Key] {
				kept[x.Key] = true
				s := resolve.SeenEdge(view, &flow.Edge{Key: x.Key})
				s.Count, s.Last = x.Count, x.Last
				seen = append(seen, s)
			}
		}
		if e.Beyond > 0 {
			out = append(out, fmt.Sprintf("%d differences were not recorded individually because the limit was reached", e.Beyond))
		}
	}
	for i := range edges {
		if e := &edges[i]; e.Allowed() && e.Last.After(first) && !kept[e.Key] {
			seen = append(seen, resolve.SeenEdge(view, e))
		}
	}
	m := tr.desired.Snapshot().Modes
	now, then := desired.World(view, snap.Set, m), desired.World(view, snap.Promoted(of...), m)
	report := simulate.Compare(&now, then, seen)
	for _, c := range slices.Concat(report.Breaks, report.Denies) {
		if c.Before == policy.Deny {
			continue // these are not to blame
		}
		out = append(out, fmt.Sprintf("it would deny %s (x%d, last at %s): %s", apirow.NameOfEdge(&c.Edge), c.Count, c.Last.UTC().Format(time.RFC3339), c.Reason))
	}
	return out
}

// denies reports whether a shadow has seen what it would deny.
func (s *shadows) denies(at store.PolicyRef) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.seen[at] != nil && s.seen[at].Denied > 0
}
