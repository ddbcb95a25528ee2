package store

import (
	"go.etcd.io/bbolt"

	"github.com/bulkhead-firewall/bulkhead/alert"
)

// bucketAlerts maps a key to an alert.Record. Stores of earlier versions lack it.
var bucketAlerts = []byte("alerts")

// PutAlerts writes changed alerts and deletes removed ones.
func (s *Store) PutAlerts(changed []alert.Record, removed []string) error {
	records := map[string]*alert.Record{}
	for _, key := range removed {
		records[key] = nil
	}
	for i := range changed {
		records[changed[i].Key] = &changed[i]
	}
	if len(records) == 0 {
		return nil
	}
	return s.update("alerts", func(tx *bbolt.Tx) error { return putEach(tx, bucketAlerts, records) })
}

// Alerts returns the stored alerts. Unreadable records are skipped and reported in the error.
func (s *Store) Alerts() ([]alert.Record, error) {
	return readList(s.db, bucketAlerts, decodeJSON[alert.Record])
}
