package learned

import (
	"sync"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// naming returns the function that names the ends of stored edges.
func (s *Store) naming() flow.Naming {
	return flow.Naming{View: s.o.Index.View(), History: s.o.Index}
}

// attributed returns edges of other nodes or of the archive under their current names.
func (s *Store) attributed(edges []flow.Edge) []flow.Edge {
	n := s.naming()
	n.Heirs = sync.OnceValue(s.heirs)
	return n.All(edges)
}

// attributeLocal moves the edges of the local graph to their current names.
func (s *Store) attributeLocal() {
	n := s.naming()
	var moved []flow.Edge
	s.Graph.Forget(func(e *flow.Edge) bool { // removes each edge that has new names, and collects its replacements
		to := n.Of(e)
		if e.Server.Kind != identity.Pod { // a hold that was about an unknown address no longer applies
			for i := range to {
				to[i].SetHold(flow.Hold{})
			}
		}
		moved = append(moved, to...)
		return len(to) > 0
	})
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
