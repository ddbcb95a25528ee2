package learned

import (
	"strings"
	"unicode"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
)

// Abridged returns an edge with only a few of its workloads, as transports carry it.
func Abridged(e flow.Edge) flow.Edge {
	for _, l := range []*flow.Earliest[flow.Member]{&e.Clients, &e.Servers} {
		if len(l.Items) > resolve.NamedMembers {
			l.Items = l.Items[:resolve.NamedMembers]
			l.More = true
		}
	}
	return e
}

// Accepts reports whether an edge from a transport is valid, and is neither forgotten nor expired.
func (s *Store) Accepts(e *flow.Edge) bool {
	return !strings.ContainsFunc(e.Key.String(), unicode.IsControl) && !s.archive.Obsolete(e)
}

// Lacking returns a test for edges from a backup. It matches those that the cluster does not know now, or knows only
// since a later time or without their review decision.
func (s *Store) Lacking() func(*flow.Edge) bool {
	known := s.AllEdges()
	return func(e *flow.Edge) bool {
		current, found := known.Edge(e.Key)
		lacking := !found || e.First.Before(current.First) || e.Decision.Modified().After(current.Decision.Modified())
		return lacking && s.Accepts(e)
	}
}
