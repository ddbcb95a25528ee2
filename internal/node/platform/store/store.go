// Package store persists the state of the daemon in one bbolt file. It owns the bucket names, the record formats and
// their migrations. [Store] and the record types are public through aliases in package daemon, so helpers that only
// the daemon needs are functions rather than methods.
//
// Changes are written, not lists. Background writers flush at the same instants, four times a second, and share a
// transaction. The policy history has reverse changes, and each text once by its hash.
//
// The gossip state is a snapshot and a gossip journal of increments. A new snapshot replaces them when they reach
// its size, and at each start and stop, because earlier releases read only the snapshot.
package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/bulkhead-firewall/bulkhead/internal/files/audit"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
)

// FileName is the name of the store in stateDir.
const FileName = downtime.StoreFile

// lockWait is how long Open waits for another daemon to close the store. It exceeds the time of a clean stop.
const lockWait = 2 * time.Second

// shareWait is how long a background write waits for others that can join its transaction.
const shareWait = 40 * time.Millisecond

// ErrHeld indicates that another daemon works on the same state.
var ErrHeld = errors.New("held by another daemon")

var (
	bucketMeta          = []byte("meta")      // see the keys below
	bucketWorkloads     = []byte("workloads") // id → Workload
	bucketPolicies      = []byte("policies")  // PolicyRef.StoreKey → Policy, those of the API
	bucketModes         = []byte("modes")     // "namespace/name" of a service → mode
	bucketFiles         = []byte("files")     // folder, then path → last good text of a watched file
	bucketEdges         = []byte("edges")     // flow.Key.ID → edge
	bucketBaseline      = []byte("baseline")  // flow.Key.ID → known edge
	bucketPolicyHistory = []byte("history")   // number as big-endian uint64 → Generation
	bucketTexts         = []byte("texts")     // SHA-256 of a text → the text of a replaced policy; see policy_history.go
	bucketTextUses      = []byte("textUses")  // SHA-256 of a text → number of references from the policy history, uint64
	bucketEvidence      = []byte("evidence")  // PolicyRef.StoreKey of a shadow → Evidence

	buckets = [][]byte{bucketMeta, bucketWorkloads, bucketPolicies, bucketModes, bucketFiles, bucketEdges, bucketBaseline,
		bucketPolicyHistory, bucketTexts, bucketTextUses, bucketEvidence}

	keySchema             = []byte("schema")
	keyDefaultMode        = []byte("defaultMode")
	keyPending            = []byte("pending")      // Pending, if a change awaits confirmation
	keyExpiryChecked      = []byte("looked")       // text: the time up to which expired rules were reported
	keyPolicyHistoryBytes = []byte("historyBytes") // uint64: total bytes of the policy history and its texts
	keyAudit              = []byte("audit")        // the newest line of the audit log
)

// Store is the daemon's state on disk, a bbolt file that one process opens at a time. Every write is one transaction,
// which is on disk when the call returns. A failed write changes nothing.
type Store struct {
	db *bbolt.DB

	graceDir   string    // the state directory if a daemon has opened the store, else ""
	renewedFor *bbolt.Tx // the last transaction that renewed the grace period; guarded by bbolt's write lock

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
		// The list of free pages is rebuilt at each start. If it were stored, every transaction would rewrite it.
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
	newest, _ := s.meta(keyAudit) // fails only if the store is closed
	s.audit = audit.Open(filepath.Join(dir, AuditFile), newest)
	return nil
}

// Close waits for the current transaction and releases the file.
func (s *Store) Close() error { return s.db.Close() }

// update runs one write transaction. bbolt serializes writers.
func (s *Store) update(what string, f func(*bbolt.Tx) error) error {
	return s.finish(what, s.db.Update(s.renewingGrace(f)))
}

// updateShared is update for background writers: calls within shareWait share a transaction, because each one costs
// several pages and two syncs however little it changes. f may be called more than once.
func (s *Store) updateShared(what string, f func(*bbolt.Tx) error) error {
	return s.finish(what, s.db.Batch(s.renewingGrace(f)))
}

// renewingGrace extends f, so that the confirmation of a grace period covers its transaction before that is committed.
func (s *Store) renewingGrace(f func(*bbolt.Tx) error) func(*bbolt.Tx) error {
	return func(tx *bbolt.Tx) error {
		if err := f(tx); err != nil {
			return err
		}
		if s.graceDir != "" && s.renewedFor != tx {
			downtime.RenewGrace(s.graceDir, uint64(tx.ID()))
			s.renewedFor = tx
		}
		return nil
	}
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
