// Package store persists the state of the daemon in one bbolt file. It owns the bucket names, the record formats and
// their migrations. [Store] and the record types are public through aliases in package daemon, so helpers that only
// the daemon needs are functions rather than methods.
//
// Changes are written, not lists. Background writers flush at the same instants, four times a second, and share a
// transaction. The policy history has reverse changes, and each text once by its hash.
//
// The gossip state is a snapshot and a journal of increments. A new snapshot replaces the journal when that has reached
// its size, and at each start and stop, because earlier releases read only the snapshot.
package store

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/bulkhead-firewall/bulkhead/internal/files/audit"
)

// schema is the version of the store's contents. A store of a later version is set aside by Recover, and an earlier one
// is migrated in one transaction. Version 2 added the history, and shadows, which an earlier program would enforce.
const schema = 2

// maxSchema is higher than any future schema; a greater value indicates damage.
const maxSchema = 1000

// FileName is the name of the store in stateDir.
const FileName = "state.db"

// lockWait is how long Open waits for another daemon to close the store. It exceeds the time of a clean stop.
const lockWait = 2 * time.Second

// shareWait is how long a background write waits for others that can join its transaction.
const shareWait = 40 * time.Millisecond

// ErrHeld indicates that another daemon works on the same state.
var ErrHeld = errors.New("held by another daemon")

// errLater indicates that a later release wrote the store.
var errLater = errors.New("use the newer bulkheadd")

var (
	bucketMeta      = []byte("meta")      // see the keys below
	bucketWorkloads = []byte("workloads") // id → Workload
	bucketPolicies  = []byte("policies")  // PolicyRef.StoreKey → Policy, those of the API
	bucketModes     = []byte("modes")     // "namespace/name" of a service → mode
	bucketFiles     = []byte("files")     // folder, then path → last good text of a watched file
	bucketEdges     = []byte("edges")     // flow.Key.ID → edge
	bucketBaseline  = []byte("baseline")  // flow.Key.ID → known edge
	bucketHistory   = []byte("history")   // number as big-endian uint64 → Generation
	bucketTexts     = []byte("texts")     // SHA-256 of a text → the text of a replaced policy; see history
	bucketTextUses  = []byte("textUses")  // SHA-256 of a text → number of references from the history, uint64
	bucketEvidence  = []byte("evidence")  // PolicyRef.StoreKey of a shadow → Evidence

	buckets = [][]byte{bucketMeta, bucketWorkloads, bucketPolicies, bucketModes, bucketFiles, bucketEdges, bucketBaseline,
		bucketHistory, bucketTexts, bucketTextUses, bucketEvidence}

	keySchema        = []byte("schema")
	keyDefaultMode   = []byte("defaultMode")
	keyPending       = []byte("pending")      // Pending, if a change awaits confirmation
	keyExpiryChecked = []byte("looked")       // text: the time up to which expired rules were reported
	keyHistoryBytes  = []byte("historyBytes") // uint64: total bytes of the history and its texts
	keyAudit         = []byte("audit")        // the newest line of the audit log
)

// Store is the daemon's state on disk, a bbolt file that one process opens at a time. Every write is one transaction,
// which is on disk when the call returns. A failed write changes nothing.
type Store struct {
	db *bbolt.DB

	mu     sync.Mutex
	failed error // the error of the last write, or nil

	copying sync.Mutex // see writeCopy

	auditing sync.Mutex // held while a change is stored and written to the audit log
	audit    *audit.Log
}

// Open opens or creates the store in a directory. It returns ErrHeld, ErrDamaged, an error for a later schema, or an
// error of the file system.
func Open(dir string) (*Store, error) {
	s := &Store{}
	if err := s.open(dir); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *Store) open(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	file := filepath.Join(dir, FileName)
	err := checkStore(file)
	var db *bbolt.DB
	if err == nil {
		// The list of free pages is rebuilt at each start. Stored, it would be written whole by every transaction.
		db, err = bbolt.Open(file, 0o600, &bbolt.Options{Timeout: lockWait, NoFreelistSync: true})
	}
	if errors.Is(err, ErrHeld) || errors.Is(err, bolterrors.ErrTimeout) {
		return fmt.Errorf("open %s: %w; stop it, or give this one another stateDir", file, ErrHeld)
	}
	if err != nil {
		return fmt.Errorf("open %s: %w", file, err)
	}
	db.MaxBatchDelay = shareWait
	s.db = db
	s.releasePages()
	if err := s.migrate(); err != nil {
		return errors.Join(fmt.Errorf("open %s: %w", file, err), db.Close())
	}
	newest, _ := s.meta(keyAudit) // the store is open
	s.audit = audit.Open(filepath.Join(dir, AuditFile), newest)
	return nil
}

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

// Close waits for the current transaction and releases the file.
func (s *Store) Close() error { return s.db.Close() }

// update runs one write transaction. bbolt serializes writers.
func (s *Store) update(what string, f func(*bbolt.Tx) error) error {
	return s.finish(what, s.db.Update(f))
}

// updateShared is update for background writers: calls within shareWait share a transaction, because each one costs
// several pages and two syncs however little it changes. f may be called more than once.
func (s *Store) updateShared(what string, f func(*bbolt.Tx) error) error {
	return s.finish(what, s.db.Batch(f))
}

// finish records the result of a write for Healthy.
func (s *Store) finish(what string, err error) error {
	if err != nil {
		err = fmt.Errorf("store %s in %s: %w; nothing was changed", what, s.db.Path(), err)
	}
	s.mu.Lock()
	s.failed = err
	s.mu.Unlock()
	return err
}

// Healthy returns an error if the store cannot be written. It tests the disk only if the last write failed.
func (s *Store) Healthy() error {
	s.mu.Lock()
	failed := s.failed
	s.mu.Unlock()
	if failed == nil {
		return nil
	}
	return s.putMeta("nothing, to try", keySchema, numberKey(schema))
}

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
	var bad []error
	err := db.View(func(tx *bbolt.Tx) error {
		b := tx.Bucket(bucket)
		if b == nil { // buckets added within a schema are created by their first write
			return nil
		}
		return scan(b, func(k, raw []byte) error {
			if v, err := decode(raw); err != nil {
				bad = append(bad, fmt.Errorf("%s %q: %w", bucket, k, err))
			} else {
				f(string(k), v)
			}
			return nil
		})
	})
	return errors.Join(append(bad, err)...)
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
	return out, each(db, bucket, decodeJSON[T], func(key string, v T) { out[key] = v })
}
