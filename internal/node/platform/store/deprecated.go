package store

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// PutLearned writes the changes of the graph and the baseline.
func (s *Store) PutLearned(changed []flow.Edge, removed []flow.Key, known []flow.Known) error {
	return PutObserved(s, Observed{Edges: changed, Removed: removed, Known: known})
}

// PutServices writes the changes of the remembered services.
func (s *Store) PutServices(changed []identity.Remembered, forgotten []identity.Service) error {
	return PutObserved(s, Observed{Services: changed, Forgotten: forgotten})
}

// PutLooked is [Store.PutExpiryCheck].
func (s *Store) PutLooked(at time.Time) error { return s.PutExpiryCheck(at) }

// Looked is [Store.ExpiryCheck].
func (s *Store) Looked() (time.Time, error) { return s.ExpiryCheck() }
