// Package atomicfile replaces a file so that readers see either the old or the new content, never a part of it.
//
// It does not use github.com/google/renameio, which always syncs and offers no step between closing the file and
// renaming it. The CNI installer needs that step to run a new executable, and a container start must not wait for
// the disk.
package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// TempPattern matches the temporary files that a crash can leave next to the destination. Container runtimes
// ignore files with this suffix.
const TempPattern = ".bulkhead-*.new"

// Options customizes a replacement. The zero value writes durably.
type Options struct {
	NoSync  bool                    // do not wait for the disk; for files that need not survive a reboot
	Prepare func(*os.File) error    // called on the open temporary file, for example to set its owner
	Check   func(path string) error // called on the closed temporary file; an error cancels the replacement
}

// Write durably replaces or creates the file at path. Its permissions are perm, regardless of the umask.
func Write(path string, data []byte, perm fs.FileMode) error {
	return Options{}.Write(path, data, perm)
}

// Write is like the function [Write], with options.
func (o Options) Write(path string, data []byte, perm fs.FileMode) error {
	f, err := os.CreateTemp(filepath.Dir(path), TempPattern)
	if err != nil {
		return err
	}
	err = errors.Join(o.fill(f, data, perm), f.Close())
	if err == nil && o.Check != nil {
		err = o.Check(f.Name())
	}
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	if o.NoSync {
		return nil
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

func (o Options) fill(f *os.File, data []byte, perm fs.FileMode) error {
	_, err := f.Write(data)
	if err == nil {
		err = f.Chmod(perm)
	}
	if err == nil && o.Prepare != nil {
		err = o.Prepare(f)
	}
	if err == nil && !o.NoSync {
		err = f.Sync()
	}
	return err
}
