package store

import (
	"encoding/binary"
	"errors"
	"fmt"

	"go.etcd.io/bbolt"
)

// schema is the version of the store's contents. A store of a later version is set aside by Recover, and an earlier one
// is migrated in one transaction. Version 2 added the policy history and shadows. Earlier releases must not open such a store,
// because they would enforce the shadows.
const schema = 2

// maxSchema is higher than any future schema; a greater value indicates damage.
const maxSchema = 1000

// errLater indicates that a later release wrote the store.
var errLater = errors.New("use the newer bulkheadd")

// migrate creates the buckets and brings the schema up to date. A store that is current is not
// written to, so that a full disk does not keep a daemon from starting.
func (s *Store) migrate() error {
	current := false
	err := s.db.View(func(tx *bbolt.Tx) (err error) {
		current, err = checkSchema(tx)
		return err
	})
	if err != nil || current {
		return err
	}
	return s.db.Update(func(tx *bbolt.Tx) error {
		for _, name := range buckets {
			if _, err := tx.CreateBucketIfNotExists(name); err != nil {
				return err
			}
		}
		return tx.Bucket(bucketMeta).Put(keySchema, numberKey(schema))
	})
}

// checkSchema reports whether the store has the current schema. A later or damaged schema is an error.
func checkSchema(tx *bbolt.Tx) (current bool, err error) {
	meta := tx.Bucket(bucketMeta)
	if meta == nil {
		return false, nil
	}
	raw := meta.Get(keySchema)
	if len(raw) != 8 {
		return false, fmt.Errorf("%w: schema of %d bytes, want 8; the file is not ours", ErrDamaged, len(raw))
	}
	switch version := binary.BigEndian.Uint64(raw); {
	case version > maxSchema:
		return false, fmt.Errorf("%w: schema %d", ErrDamaged, version)
	case version > schema:
		return false, fmt.Errorf("schema %d, this version supports %d; %w", version, schema, errLater)
	case version < schema:
		return false, nil
	}
	for _, name := range buckets {
		if tx.Bucket(name) == nil {
			return false, fmt.Errorf("%w: no bucket %s", ErrDamaged, name)
		}
	}
	return true, nil
}
