package store

import "go.etcd.io/bbolt"

// bucketLookups has the outside names that services have looked up: "namespace/name" of a service → record.
var bucketLookups = []byte("lookups")

// PutLookups writes the records of services. A nil record is deleted.
func PutLookups[Record any](s *Store, changed map[string]*Record) error {
	if len(changed) == 0 {
		return nil
	}
	return s.updateShared("lookups", func(tx *bbolt.Tx) error { return putEach(tx, bucketLookups, changed) })
}

// ReadLookups adds the stored records to a map.
func ReadLookups[Record any](s *Store, into map[string]*Record) error {
	return each(s.db, bucketLookups, decodeJSON[Record], func(service string, r Record) { into[service] = &r })
}
