package store

import "go.etcd.io/bbolt"

// bucketKubernetes caches the objects of the API server, by kind, namespace and name.
var bucketKubernetes = []byte("kubernetes")

// PutObjects writes objects of the API server. A nil value deletes one.
func (s *Store) PutObjects(objects map[string][]byte) error {
	defer s.releasePages()
	return s.updateShared("objects of the Kubernetes API", func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucketIfNotExists(bucketKubernetes)
		if err != nil {
			return err
		}
		b.FillPercent = 0.9 // lists arrive in the order of the keys, which would leave each page half empty
		return putRaw(b, objects)
	})
}

// Objects calls f for every object that PutObjects stored. The data is valid until f returns.
func (s *Store) Objects(f func(key string, data []byte)) error {
	return s.db.View(func(tx *bbolt.Tx) error {
		b := tx.Bucket(bucketKubernetes)
		if b == nil {
			return nil
		}
		return scan(b, func(key, data []byte) error { f(string(key), data); return nil })
	})
}
