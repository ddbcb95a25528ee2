package downtime

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
	"github.com/bulkhead-firewall/bulkhead/internal/files/boltmeta"
)

// A node is in its grace period while nothing is enforced. The failure policy auto then lets containers start without the daemon.
//
// The daemon confirms the grace period in two files. The one beside its socket decides if a daemon has run since the boot, and the
// one in its state directory otherwise. Daemons of earlier releases may enforce without removing them, so the second names
// the last transaction of the store that it covers. The store renews it before each commit, so that it also holds after a crash
// or a power failure, and the commits of an earlier release outdate it. Any doubt ends the grace period.

const (
	// DefaultStateDir is the daemon's state directory unless it is configured.
	DefaultStateDir = "/var/lib/bulkhead"
	// GraceEnv passes the state directory to a hook, and so turns its failure policy closed into auto. Unlike a flag, it does
	// not make the program of an earlier release fail.
	GraceEnv = "BULKHEAD_AUTO"
	// StoreFile is the name of the store in the state directory.
	StoreFile = "state.db"

	graceFile = "grace"
	// graceSentence is the whole confirmation of release v0.8.
	graceSentence = "Nothing is enforced, so containers may start without bulkheadd.\n"
	// graceText adds the number of a transaction. Its length is constant, so that it can be overwritten in place.
	graceText = graceSentence + "Last transaction: %20d\n"
	// storeSlack is how much newer than the confirmation the store may be. Release v0.8 knows no number, and compares only these times.
	storeSlack = 30 * time.Second
)

// confirming keeps a transaction from passing [RenewGrace] while [Files.SetGrace] writes a number that does not cover it.
var confirming sync.Mutex

// SetGrace confirms or ends the grace period. The end survives a power failure.
func (f Files) SetGrace(stateDir string, on bool) error {
	if !on {
		return errors.Join(remove(f.path(graceSuffix)), EndStoredGrace(stateDir))
	}

	confirming.Lock()
	defer confirming.Unlock()
	committed, _ := lastTransaction(stateDir)        // a store that is missing or damaged is replaced, which renews the number
	text := fmt.Appendf(nil, graceText, committed+1) // a commit may be in progress
	return errors.Join(f.write(f.path(graceSuffix), true), atomicfile.Write(filepath.Join(stateDir, graceFile), text, 0o600))
}

// EndStoredGrace removes the confirmation from a state directory.
func EndStoredGrace(stateDir string) error {
	path := filepath.Join(stateDir, graceFile)
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := remove(path); err != nil {
		return err
	}
	dir, err := os.Open(stateDir)
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}

// RenewGrace durably extends the confirmation in a state directory, if there is one, to a transaction that is about to be
// committed. An error needs no handling: the confirmation becomes outdated, so containers wait.
func RenewGrace(stateDir string, transaction uint64) {
	confirming.Lock()
	defer confirming.Unlock()
	file, err := os.OpenFile(filepath.Join(stateDir, graceFile), os.O_WRONLY|syncData, 0)
	if err != nil {
		return
	}
	defer file.Close()
	_, _ = fmt.Fprintf(file, graceText, transaction)
}

// InGrace reports whether the last daemon has confirmed that nothing is enforced.
func (f Files) InGrace(stateDir string) bool {
	if _, hasRun := read(f.path(settingsSuffix), new(Settings)); hasRun {
		return f.readCurrent(graceSuffix, new(bool))
	}
	return hasStoredGrace(stateDir)
}

// hasStoredGrace reports whether a state directory has a confirmation that covers its store.
func hasStoredGrace(stateDir string) bool {
	path := filepath.Join(stateDir, graceFile)
	grace, graceErr := os.Lstat(path)
	store, storeErr := os.Stat(filepath.Join(stateDir, StoreFile))
	if graceErr != nil || storeErr != nil || !grace.Mode().IsRegular() || !isTrusted(grace) {
		return false
	}
	if store.ModTime().Sub(grace.ModTime()) >= storeSlack {
		return false
	}

	text, err := os.ReadFile(path)
	if err != nil {
		return false
	}
	if string(text) == graceSentence {
		return true
	}

	// The confirmation is one ahead if the daemon ended before its commit.
	committed, ok := lastTransaction(stateDir)
	covers := func(transaction uint64) bool { return string(text) == fmt.Sprintf(graceText, transaction) }
	return ok && (covers(committed) || covers(committed+1))
}

// lastTransaction returns the number of the store's last commit.
func lastTransaction(stateDir string) (number uint64, ok bool) {
	file, err := os.Open(filepath.Join(stateDir, StoreFile))
	if err != nil {
		return 0, false
	}
	defer file.Close()
	meta, err := boltmeta.Read(file)
	return meta.Transaction, err == nil
}
