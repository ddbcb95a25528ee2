package learned

import (
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/learned/archive"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

const (
	// keptRuns is the number of uniquely named jobs that are kept for each pattern of names.
	keptRuns = 512
	// crowdedRuns replaces keptRuns while the graph or the archive has crowdedEdges.
	crowdedRuns  = 64
	crowdedEdges = 16_384
	// PruneEvery is the interval at which [Store.Prune] should be called.
	PruneEvery = 10 * time.Minute
	// ForgetHint follows a message about a full graph.
	ForgetHint = "; to remove unused services, see: bulkhead flows forget --help"
)

// Refresh removes the obsolete edges from the local graph, and corrects the ends of the others.
func (s *Store) Refresh() {
	s.forgotten.add(s.removeEdges(s.archive.Obsolete), s.o.Now())
	s.attributeLocal()
}

// CountEdges returns the number of edges in the cluster from or to a "namespace" or "namespace/name".
func (s *Store) CountEdges(scope string) (n int) {
	for _, e := range s.AllEdges().Edges() {
		if slices.Contains(archive.Scopes(e.Key), scope) {
			n++
		}
	}
	return n
}

// Forget makes the edges from and to a "namespace" or "namespace/name" obsolete until they are used again.
func (s *Store) Forget(scope string) { s.archive.Forget(scope) }

// Retired returns a test for the services that were forgotten and have none of the given edges.
func (s *Store) Retired(edges []flow.Edge) func(identity.Service) bool {
	used := map[identity.Service]bool{}
	for i := range edges {
		used[edges[i].Client.Service] = true
		used[edges[i].Server.Service] = true
	}
	return func(service identity.Service) bool { return !used[service] && s.archive.IsForgotten(service) }
}

// Readmit revokes the Forget calls that would remove imported edges, and reports whether there were any.
func (s *Store) Readmit(edges []flow.Edge) bool { return s.archive.Readmit(edges) }

// Expire is called after each hour of operation. It removes expired edges from the archive, and the next Refresh
// removes them from the graph.
func (s *Store) Expire() {
	s.archive.AddHour()
	superseded := archive.Superseded(s.AllEdges().Edges(), s.o.Index.View())
	s.removeEdges(superseded)
	s.archive.Remove(func(e *flow.Edge) bool { return superseded(e) || s.archive.Obsolete(e) })
	s.o.Changed()
}

// IsForgotten reports whether Forget was called for a service or its namespace.
func (s *Store) IsForgotten(service identity.Service) bool { return s.archive.IsForgotten(service) }

// removeEdges removes edges from the local graph and baseline, and returns their keys.
func (s *Store) removeEdges(match func(*flow.Edge) bool) map[flow.Key]bool {
	removed := s.Graph.Forget(match)
	if len(removed) > 0 {
		s.removeKnown(func(k flow.Known) bool { return removed[k.Key] })
		s.o.Log.Info("edges removed", "count", len(removed))
		s.o.Changed()
	}
	return removed
}

// ForgetAccepted removes those of the edges from the baseline that are there only because they were accepted.
func (s *Store) ForgetAccepted(edges map[flow.Key]bool) {
	s.removeKnown(func(k flow.Known) bool { return k.How == flow.Accepted && edges[k.Key] })
}

func (s *Store) removeKnown(match func(flow.Known) bool) {
	removed := s.Baseline.Forget(match)
	if err := store.DeleteKnown(s.o.Disk, removed); err != nil {
		s.o.Log.Warn("baseline entries not deleted", "err", err)
	}
}

// Prune keeps uniquely named jobs from filling the graph, and evicted edges from filling the baseline. It returns
// the jobs that it has removed, including those without edges.
func (s *Store) Prune() map[identity.Service]bool {
	kept := keptRuns
	remembered := s.o.Index.Services()
	if max(s.Graph.Stats().Edges, s.archive.Len()) >= crowdedEdges {
		kept = crowdedRuns
	} else if len(remembered) <= keptRuns {
		return nil
	}
	cutoff := s.o.Now().Add(-PruneEvery)
	all := s.AllEdges()
	if s.Graph.Saturated() {
		s.removeKnown(func(k flow.Known) bool {
			_, found := all.Edge(k.Key)
			_, fromNode := k.Client.NodeName()
			_, toNode := k.Server.NodeName()
			return !found && !fromNode && !toNode && k.At.Before(cutoff)
		})
	}
	jobs := archive.OneOffs(all.Edges(), remembered, s.o.Index.View(), kept)
	match := func(e *flow.Edge) bool {
		return e.Decision.At.IsZero() && (jobs[e.Client.Service] || jobs[e.Server.Service])
	}
	s.removeEdges(match)
	s.archive.Remove(match)
	s.o.Changed()
	return jobs
}

// CapacityGaps describes the limits at which this node drops edges.
func (s *Store) CapacityGaps() (out []string) {
	if s.Graph.Saturated() || s.archive.Saturated() {
		out = append(out, "the graph is full, so calls are dropped"+ForgetHint)
	}
	if full := s.Graph.Full(); len(full) > 0 {
		out = append(out, fmt.Sprintf("%s has reached the limit of calls for one client, so its new calls are dropped%s",
			full[0], ForgetHint))
	}
	return out
}
