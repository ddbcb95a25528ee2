package learned

import (
	"cmp"
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
)

// naming returns the function that names the ends of stored edges.
func (s *Store) naming() flow.Naming {
	return flow.Naming{View: s.o.Index.View(), History: s.o.Index}
}

// attributed returns edges of other nodes or of the archive under their current names.
func (s *Store) attributed(edges []flow.Edge) []flow.Edge {
	n := s.naming()
	n.Heirs = sync.OnceValue(s.heirs)
	edges = n.All(edges)

	copied := false
	for i := range edges {
		if s.lacksPodRecord(&edges[i]) {
			if !copied {
				edges, copied = slices.Clone(edges), true
			}
			edges[i].PodAddrAt = edges[i].Last
		}
	}
	return edges
}

// lacksPodRecord reports whether only the index knows that a pod has had an address of an edge since its last use. The
// index forgets that, and a new node never knew it, so the edge has to record it.
func (s *Store) lacksPodRecord(e *flow.Edge) bool {
	addr := cmp.Or(e.Client.Addr, e.Server.Addr)
	return addr.IsValid() && !e.Last.IsZero() && !resolve.WasUsedByPod(e) && resolve.PodHadSince(s.o.Index, addr, e.Last, s.o.Now())
}

// attributeLocal moves the edges of the local graph to their current names.
func (s *Store) attributeLocal() {
	n := s.naming()
	var moved, ofPods []flow.Edge
	s.Graph.Forget(func(e *flow.Edge) bool { // removes each edge that has new names, and collects its replacements
		to := n.Of(e)
		if e.Server.Kind != identity.Pod { // a hold that was about an unknown address no longer applies
			for i := range to {
				to[i].SetHold(flow.Hold{})
			}
		}
		if len(to) == 0 && s.lacksPodRecord(e) {
			ofPods = append(ofPods, flow.Edge{Key: e.Key, PodAddrAt: e.Last})
		}
		moved = append(moved, to...)
		return len(to) > 0
	})
	if len(ofPods) > 0 {
		s.Graph.Import(ofPods)
		s.o.Changed()
	}
	if len(moved) == 0 {
		return
	}
	for i := range moved {
		if moved[i].Count() > 0 { // a denied call belongs in no baseline
			s.Learn(flow.Sighting{Key: moved[i].Key}, moved[i].First)
		}
	}
	s.Graph.Restore(moved)
	s.Graph.Redo(moved, nil)
	s.o.Changed()
}

// RenameServices moves the graph and the baseline from the service names of older versions to the current ones. That
// cannot be undone, so call it only when all workloads are known.
func (s *Store) RenameServices() {
	heirs := s.heirs()
	renamed := s.Graph.Rename(heirs)
	s.Baseline.Rename(renamed, heirs)
	s.o.Changed()
}

// heirs maps the service names of older versions to current ones.
func (s *Store) heirs() flow.Heirs {
	find := identity.FindHeirs(s.o.Index.View(), s.o.LabelOrder)
	return func(svc identity.Service, m *flow.Member, port uint16) []identity.Service {
		if m == nil {
			return find(svc, "", port)
		}
		return find(svc, m.Name, port)
	}
}
