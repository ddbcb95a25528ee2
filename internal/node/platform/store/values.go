package store

import (
	"bytes"
	"encoding/json"
	"time"

	"go.etcd.io/bbolt"
)

// Value names a small JSON document that a component stores as a whole.
type Value string

// The stored values.
const (
	Responses Value = "responses" // active automatic responses
	Volumes   Value = "volumes"   // bytes sent, by service

	Quarantines Value = "quarantines" // the records of those that commands have set or lifted

	PostedEvents    Value = "postedEvents"    // hashes of the Kubernetes Events about policies
	MembersRecorded Value = "membersRecorded" // true once the modes of applications list their members
	ModeLabels      Value = "modeLabels"      // the last valid modes that Namespaces declare
	EmergencySwitch Value = "emergencySwitch" // a [Switch]
	PartialCache    Value = "partialCache"    // the cached Kubernetes objects are not a complete view
	ListedChange    Value = "listedChange"    // the highest number that was listed for a change of Kubernetes objects
	ClockAnchor     Value = "clockAnchor"     // a reading of the clock by which rules expire
	Joined          Value = "joined"          // when this node joined its cluster, and the conflicts since
	ExcludedNodes   Value = "excludedNodes"   // the members that the chart has excluded, and that have not returned
	HeldDenials     Value = "heldDenials"     // the denials that workloads keep until other nodes have taken them over
	ImageNames      Value = "imageNames"      // the services of an earlier release that may keep a name from their image
	CountedUntil    Value = "countedUntil"    // when a daemon last was counting the hits of rules
)

// PutValue stores a value as JSON.
func PutValue(s *Store, key Value, v any) error {
	raw, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return s.putMeta(string(key), []byte(key), raw)
}

// ReadValue decodes a value. If it was never stored, into is left unchanged.
func ReadValue(s *Store, key Value, into any) error {
	raw, err := s.meta([]byte(key))
	if raw == nil {
		return err
	}
	return json.Unmarshal(raw, into)
}

// meta returns a copy of a value in bucketMeta, or nil.
func (s *Store) meta(key []byte) (raw []byte, err error) {
	err = s.db.View(func(tx *bbolt.Tx) error {
		raw = bytes.Clone(tx.Bucket(bucketMeta).Get(key))
		return nil
	})
	return raw, err
}

// putMeta writes a value to bucketMeta. what describes it in errors.
func (s *Store) putMeta(what string, key, raw []byte) error {
	return s.update(what, func(tx *bbolt.Tx) error { return tx.Bucket(bucketMeta).Put(key, raw) })
}

// PutExpiryCheck stores the time up to which expired rules were reported.
func (s *Store) PutExpiryCheck(at time.Time) error {
	raw, err := at.MarshalText()
	if err != nil {
		return err
	}
	return s.putMeta("time of the last expiry check", keyExpiryChecked, raw)
}

// ExpiryCheck returns the time that PutExpiryCheck stored, or the zero time.
func (s *Store) ExpiryCheck() (at time.Time, err error) {
	raw, err := s.meta(keyExpiryChecked)
	if raw != nil {
		err = at.UnmarshalText(raw)
	}
	return at, err
}
