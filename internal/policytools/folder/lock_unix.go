//go:build unix

package folder

import (
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// tryLock locks the directory itself, so that there is no lock file for Git to find. It creates a missing directory, and
// unlock removes that again if it is still empty.
func tryLock(dir string) (unlock func(), err error) {
	_, err = os.Stat(dir)
	created := errors.Is(err, fs.ErrNotExist)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	f, err := os.Open(dir)
	if errors.Is(err, fs.ErrNotExist) { // the previous holder has just removed it
		return nil, errLocked
	} else if err != nil {
		return nil, err
	}

	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	locked, _ := f.Stat()
	current, _ := os.Stat(dir)
	if errors.Is(err, unix.EWOULDBLOCK) || (err == nil && !os.SameFile(locked, current)) {
		err = errLocked
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return func() {
		if created {
			_ = os.Remove(dir) // fails unless it is empty
		}
		f.Close()
	}, nil
}
