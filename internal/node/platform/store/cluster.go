package store

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/bulkhead-firewall/bulkhead/gossip"
)

// The gossip state is stored as a snapshot and a gossip journal of the increments since.
var (
	bucketCluster = []byte("cluster")
	// keySnapshot has the SHA-256 of the gossip snapshot, followed by the snapshot.
	keySnapshot = []byte("snapshot")
	// bucketGossipJournal maps the SHA-256 of the snapshot and a big-endian sequence number to the SHA-256 of an
	// increment, followed by the increment. Earlier releases replace the snapshot and leave the gossip journal; its keys
	// then no longer match.
	bucketGossipJournal = []byte("cluster journal")
)

var errDamaged = errors.New("is damaged")

func withChecksum(data []byte) []byte {
	sum := sha256.Sum256(data)
	return slices.Concat(sum[:], data)
}

// verified returns a copy of the data that withChecksum was called with.
func verified(raw []byte) ([]byte, error) {
	if len(raw) < sha256.Size || [sha256.Size]byte(raw) != sha256.Sum256(raw[sha256.Size:]) {
		return nil, fmt.Errorf("stored cluster state of %d bytes %w", len(raw), errDamaged)
	}
	return append([]byte{}, raw[sha256.Size:]...), nil
}

// storedSnapshot returns the snapshot with its checksum, or nil.
func storedSnapshot(tx *bbolt.Tx) []byte {
	if b := tx.Bucket(bucketCluster); b != nil {
		return b.Get(keySnapshot)
	}
	return nil
}

// PutSnapshot replaces the stored gossip state. covered lists the writes that the new state includes, which Said then
// omits.
func (s *Store) PutSnapshot(data []byte, covered []gossip.Record) error {
	raw := withChecksum(data)
	return s.update("cluster state", func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucketIfNotExists(bucketCluster)
		if err != nil {
			return err
		}
		if err := tx.DeleteBucket(bucketGossipJournal); err != nil && !errors.Is(err, bolterrors.ErrBucketNotFound) {
			return err
		}
		return errors.Join(acknowledge(tx, covered), b.Put(keySnapshot, raw))
	})
}

// AppendIncrement adds an increment to the stored gossip state. covered is as for PutSnapshot. If increment is nil,
// only covered is processed.
func AppendIncrement(s *Store, increment []byte, covered []gossip.Record) error {
	if increment == nil && len(covered) == 0 {
		return nil
	}
	return s.updateShared("cluster state", func(tx *bbolt.Tx) error {
		if err := acknowledge(tx, covered); err != nil {
			return err
		}
		if increment == nil {
			return nil
		}
		snapshot := storedSnapshot(tx)
		if len(snapshot) < sha256.Size {
			return errors.New("increment without a snapshot")
		}
		b, err := tx.CreateBucketIfNotExists(bucketGossipJournal)
		if err != nil {
			return err
		}
		b.FillPercent = 1 // append only
		n, err := b.NextSequence()
		if err != nil {
			return err
		}
		key := slices.Concat(snapshot[:sha256.Size], numberKey(n))
		return b.Put(key, withChecksum(increment))
	})
}

// Snapshot returns the stored gossip state with all increments applied, or nil. It fails if a checksum is wrong.
func (s *Store) Snapshot() ([]byte, error) {
	var snapshot []byte
	var increments [][]byte
	err := s.db.View(func(tx *bbolt.Tx) (err error) {
		defer release(tx)
		raw := storedSnapshot(tx)
		bucket := tx.Bucket(bucketGossipJournal)
		if raw == nil {
			return nil
		}
		snapshot, err = verified(raw)
		if err != nil || bucket == nil {
			return err
		}
		return scan(bucket, func(key, value []byte) error {
			if !bytes.HasPrefix(key, raw[:sha256.Size]) { // an increment of an earlier snapshot
				return nil
			}
			increment, err := verified(value)
			increments = append(increments, increment)
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	return gossip.Merge(snapshot, increments)
}

// bucketWrites maps "class\x00key" to a write to a replicated key that may not be in the stored snapshot yet.
var bucketWrites = []byte("said")

func writeKey(id gossip.ID) []byte { return []byte(id.Class + "\x00" + id.Key) }

func putWrites(tx *bbolt.Tx, c *Change) error {
	if len(c.Said) == 0 {
		return nil
	}
	records := map[string]*gossip.Record{}
	for _, rec := range c.Said {
		records[string(writeKey(rec.ID()))] = &rec
	}
	return putEach(tx, bucketWrites, records)
}

// Said returns the writes to replicated keys that were committed with a change but are not in the stored gossip state
// yet. After a crash, the gossip state may lack them.
func (s *Store) Said() ([]gossip.Record, error) {
	return readList(s.db, bucketWrites, decodeJSON[gossip.Record])
}

// acknowledge forgets writes that are in the snapshot.
func acknowledge(tx *bbolt.Tx, covered []gossip.Record) error {
	b := tx.Bucket(bucketWrites)
	if b == nil {
		return nil
	}
	for _, rec := range covered {
		raw := b.Get(writeKey(rec.ID()))
		if raw == nil {
			continue
		}
		var stored gossip.Record
		if json.Unmarshal(raw, &stored) == nil && stored.Time != rec.Time {
			continue // written again meanwhile
		}
		if err := b.Delete(writeKey(rec.ID())); err != nil {
			return err
		}
	}
	return nil
}
