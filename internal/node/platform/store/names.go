package store

import (
	"time"

	"go.etcd.io/bbolt"

	"github.com/bulkhead-firewall/bulkhead/flow"
)

// bucketNames holds the names that workloads learned from DNS responses: ID → StoredNames.
var bucketNames = []byte("names")

// StoredNames are the names that one workload learned. They belong to its namespace, not to its container ID.
type StoredNames struct {
	Cookie  uint64           `json:"cookie"`
	Names   []flow.KnownName `json:"names"`
	Aliases []Alias          `json:"aliases,omitempty"`
}

// Alias is a target of the CNAME or SRV records that a workload received for a name.
type Alias struct {
	Name   string        `json:"name"`
	Target string        `json:"target"`
	SRV    bool          `json:"srv,omitempty"`
	TTL    time.Duration `json:"ttl"`
}

// PutNames writes the names that workloads learned, and deletes the entries of those that have none.
func (s *Store) PutNames(by map[string]StoredNames) error {
	if len(by) == 0 {
		return nil
	}
	records := map[string]*StoredNames{}
	for id, n := range by {
		if len(n.Names)+len(n.Aliases) > 0 {
			records[id] = &n
		} else {
			records[id] = nil // deletes the entry
		}
	}
	return s.updateShared("names", func(tx *bbolt.Tx) error { return putEach(tx, bucketNames, records) })
}

// Names returns the names that PutNames stored, by workload.
func (s *Store) Names() (map[string]StoredNames, error) {
	return readMap[StoredNames](s.db, bucketNames)
}
