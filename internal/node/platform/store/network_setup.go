package store

import "go.etcd.io/bbolt"

// bucketNetworkSetup has the changes that pods make to their own network: "namespace/name" of a service → profile.
var bucketNetworkSetup = []byte("network setup")

// PutNetworkSetup writes the profiles of services. A nil profile is deleted.
func PutNetworkSetup[Profile any](s *Store, changed map[string]*Profile) error {
	if len(changed) == 0 {
		return nil
	}
	return s.updateShared("network setup", func(tx *bbolt.Tx) error { return putEach(tx, bucketNetworkSetup, changed) })
}

// ReadNetworkSetup adds the stored profiles to a map.
func ReadNetworkSetup[Profile any](s *Store, into map[string]*Profile) error {
	return each(s.db, bucketNetworkSetup, decodeJSON[Profile], func(service string, p Profile) { into[service] = &p })
}
