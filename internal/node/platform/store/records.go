package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// recreate replaces buckets with empty ones.
func recreate(tx *bbolt.Tx, names ...[]byte) error {
	for _, name := range names {
		if err := tx.DeleteBucket(name); err != nil && !errors.Is(err, bolterrors.ErrBucketNotFound) {
			return err
		}
		if _, err := tx.CreateBucket(name); err != nil {
			return err
		}
	}
	return nil
}

// putEach writes values as JSON to a bucket, which it creates if necessary. A nil value deletes its key.
func putEach[T any](tx *bbolt.Tx, bucket []byte, values map[string]*T) error {
	b, err := tx.CreateBucketIfNotExists(bucket)
	if err != nil {
		return err
	}
	for key, v := range values {
		if v == nil {
			err = b.Delete([]byte(key))
		} else {
			err = putJSON(b, key, v)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// putRaw writes encoded values in the order of their keys. A nil value deletes its key.
func putRaw(b *bbolt.Bucket, values map[string][]byte) (err error) {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if value := values[key]; value == nil {
			err = b.Delete([]byte(key))
		} else {
			err = b.Put([]byte(key), value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func putJSON(b *bbolt.Bucket, key string, v any) error {
	raw, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return b.Put([]byte(key), raw)
}

// each decodes the records of a bucket. Unreadable ones are skipped and reported in the error.
func each[T any](db *bbolt.DB, bucket []byte, decode func([]byte) (T, error), f func(key string, v T)) error {
	var decodeErrs []error
	err := db.View(func(tx *bbolt.Tx) error {
		b := tx.Bucket(bucket)
		if b == nil { // buckets added within a schema are created by their first write
			return nil
		}
		return scan(b, func(k, raw []byte) error {
			if v, err := decode(raw); err != nil {
				decodeErrs = append(decodeErrs, fmt.Errorf("%s %q: %w", bucket, k, err))
			} else {
				f(string(k), v)
			}
			return nil
		})
	})
	return errors.Join(append(decodeErrs, err)...)
}

func decodeJSON[T any](raw []byte) (v T, err error) {
	err = json.Unmarshal(raw, &v)
	return v, err
}

// readList returns the records of a bucket in the order of their keys.
func readList[T any](db *bbolt.DB, bucket []byte, decode func([]byte) (T, error)) (out []T, err error) {
	err = each(db, bucket, decode, func(_ string, v T) { out = append(out, v) })
	return out, err
}

// readMap returns the JSON records of a bucket by key.
func readMap[T any](db *bbolt.DB, bucket []byte) (map[string]T, error) {
	out := map[string]T{}
	err := each(db, bucket, decodeJSON[T], func(key string, v T) { out[key] = v })
	return out, err
}
