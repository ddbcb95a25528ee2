package downtime

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
)

// A node is in its grace period while nothing is enforced. The failure policy auto then lets containers start without the daemon.
//
// The daemon confirms the grace period in two files. The one beside its socket decides if a daemon has run since the boot, and the
// one in its state directory otherwise. Daemons of earlier releases maintain neither, so the second counts only if it is
// as new as the store. Any doubt ends the grace period.

const (
	// DefaultStateDir is the daemon's state directory unless it is configured.
	DefaultStateDir = "/var/lib/bulkhead"
	// GraceEnv passes the state directory to a hook, and so turns its failure policy closed into auto. Unlike a flag, it does
	// not make the program of an earlier release fail.
	GraceEnv = "BULKHEAD_AUTO"
	// StoreFile is the name of the store in the state directory.
	StoreFile = "state.db"

	graceFile = "grace"
	// storeSlack is how much newer than the confirmation the store may be. It covers several calls of RenewGrace.
	storeSlack = 30 * time.Second
)

// SetGrace confirms or ends the grace period. The end survives a power failure.
func (f Files) SetGrace(stateDir string, on bool) error {
	if !on {
		return errors.Join(remove(f.path(graceSuffix)), EndStoredGrace(stateDir))
	}
	const text = "Nothing is enforced, so containers may start without bulkheadd.\n"
	return errors.Join(f.write(f.path(graceSuffix), true), atomicfile.Write(filepath.Join(stateDir, graceFile), []byte(text), 0o600))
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

// RenewGrace keeps the confirmation in a state directory, if there is one, as new as the store.
func RenewGrace(stateDir string) {
	if confirmed, stored, ok := graceTimes(stateDir); ok && !stored.Equal(confirmed) {
		_ = os.Chtimes(filepath.Join(stateDir, graceFile), stored, stored) // after an error, containers wait
	}
}

// InGrace reports whether the last daemon has confirmed that nothing is enforced.
func (f Files) InGrace(stateDir string) bool {
	if _, hasRun := read(f.path(settingsSuffix), new(Settings)); hasRun {
		return f.readCurrent(graceSuffix, new(bool))
	}
	confirmed, stored, ok := graceTimes(stateDir)
	return ok && stored.Sub(confirmed) < storeSlack
}

// graceTimes returns when the confirmation and the store were last modified.
func graceTimes(stateDir string) (confirmed, stored time.Time, ok bool) {
	grace, graceErr := os.Lstat(filepath.Join(stateDir, graceFile))
	store, storeErr := os.Stat(filepath.Join(stateDir, StoreFile))
	if graceErr != nil || storeErr != nil || !grace.Mode().IsRegular() || !isTrusted(grace) {
		return time.Time{}, time.Time{}, false
	}
	return grace.ModTime(), store.ModTime(), true
}
