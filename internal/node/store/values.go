package store

import (
	"encoding/json"

	"go.etcd.io/bbolt"
)

// Value names a small JSON document that a component stores as a whole.
type Value string

// The stored values.
const (
	Responses Value = "responses" // active automatic responses
	Volumes   Value = "volumes"   // bytes sent, by service

	PostedEvents    Value = "postedEvents"    // hashes of the Kubernetes Events about policies
	MembersRecorded Value = "membersRecorded" // true once the modes of applications list their members
	ModeLabels      Value = "modeLabels"      // the last valid modes that Namespaces declare
	EmergencySwitch Value = "emergencySwitch" // a [Switch]
	PartialCache    Value = "partialCache"    // the cached Kubernetes objects are not a complete view
)

// PutValue stores an encoded value.
func PutValue(s *Store, key Value, raw []byte) error {
	return s.update(string(key), func(tx *bbolt.Tx) error { return tx.Bucket(bucketMeta).Put([]byte(key), raw) })
}

// ReadValue decodes a value. If it was never stored, into is left unchanged.
func ReadValue(s *Store, key Value, into any) error {
	return s.db.View(func(tx *bbolt.Tx) error {
		raw := tx.Bucket(bucketMeta).Get([]byte(key))
		if raw == nil {
			return nil
		}
		return json.Unmarshal(raw, into)
	})
}
