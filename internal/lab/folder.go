package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// Each lab has an entry in the root: its folder, or a link to that. The first lab creates the root, and the last removes it.

// lockRoot keeps other labs from creating or removing the root. The lock is on its parent, which outlasts it.
func lockRoot(root string) (unlock func(), err error) {
	parent, err := os.Open(filepath.Dir(root))
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(parent.Fd()), unix.LOCK_EX); err != nil {
		parent.Close()
		return nil, fmt.Errorf("lock %s: %w", parent.Name(), err)
	}
	return func() { parent.Close() }, nil
}

// claim creates the lab's folder and writes its state there.
func (s *State) claim(root string) error {
	unlock, err := lockRoot(root)
	if err != nil {
		return err
	}
	defer unlock()

	if err := os.MkdirAll(root, 0o755); err != nil {
		return err
	}
	link := filepath.Join(root, s.Name)
	if _, err := os.Lstat(link); err == nil {
		return fmt.Errorf("lab %s: already up; take it down with: bulkhead-lab down --name %s", s.Name, s.Name)
	}

	if err := os.MkdirAll(filepath.Dir(s.Dir), 0o755); err != nil {
		return err
	}
	if err := os.Mkdir(s.Dir, 0o755); err != nil {
		return fmt.Errorf("lab %s: %w; a lab needs its own folder", s.Name, err)
	}
	if s.Dir != link {
		if err := os.Symlink(s.Dir, link); err != nil {
			return errors.Join(err, os.Remove(s.Dir))
		}
	}
	if err := s.write(); err != nil {
		return errors.Join(err, os.RemoveAll(s.Dir), os.RemoveAll(link))
	}
	return nil
}

// release removes the lab's folder and its entry, and the root if that was the last.
func (s *State) release(root string) error {
	// A daemon that was killed while it wrote may leave a file behind the first sweep.
	err := os.RemoveAll(s.Dir)
	if err != nil {
		time.Sleep(100 * time.Millisecond)
		err = os.RemoveAll(s.Dir)
	}
	errs := []error{err}
	if link := filepath.Join(root, s.Name); link != s.Dir {
		if err := os.Remove(link); err != nil && !errors.Is(err, os.ErrNotExist) {
			errs = append(errs, err)
		}
	}

	unlock, err := lockRoot(root)
	if err != nil {
		return errors.Join(append(errs, err)...)
	}
	defer unlock()
	if err := os.Remove(root); err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, unix.ENOTEMPTY) {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
