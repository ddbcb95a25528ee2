package install

import (
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// lockFile is in the daemon's state folder.
const lockFile = "cni.lock"

// lock excludes other runs on this node until release is called. A dry run takes no lock.
func (o Options) lock() (release func(), err error) {
	if o.DryRun {
		return func() {}, nil
	}
	dir, err := (host{o.Root}).at(o.StateDir)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("%w%s", named(err, o.StateDir), advice(err))
	}
	f, err := os.OpenFile(filepath.Join(dir, lockFile), os.O_CREATE|os.O_RDWR|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return nil, fmt.Errorf("%w%s", named(err, o.StateDir), advice(err))
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX); err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("lock %s: %w", f.Name(), err)
	}
	return func() { _ = f.Close() }, nil
}
