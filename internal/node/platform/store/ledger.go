package store

import (
	"encoding/json"

	"go.etcd.io/bbolt"
)

// bucketLedger holds the records of package ledger.
var bucketLedger = []byte("ledger")

// PutLedger writes records of the ledger; a nil value deletes.
func PutLedger(s *Store, records map[string][]byte) error {
	if len(records) == 0 {
		return nil
	}
	return s.updateShared("ledger", func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucketIfNotExists(bucketLedger)
		if err != nil {
			return err
		}
		return putRaw(b, records)
	})
}

// Ledger returns the records that PutLedger wrote.
func Ledger(s *Store) (map[string]json.RawMessage, error) {
	return readMap[json.RawMessage](s.db, bucketLedger)
}
