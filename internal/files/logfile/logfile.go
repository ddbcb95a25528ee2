// Package logfile appends complete records to a log file and rotates it to PATH.1, PATH.2 and so on.
//
// Rotating writers such as lumberjack do not fit: they name old files by time, keep partial records when the disk
// is full, and delete old files before the audit log can record that.
package logfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// Name returns the path of the nth newest rotated file, or path itself if n is 0.
func Name(path string, n int) string {
	if n == 0 {
		return path
	}
	return fmt.Sprintf("%s.%d", path, n)
}

// Rotate renames path to path.1, path.1 to path.2 and so on, and keeps at most keep rotated files.
func Rotate(path string, keep int) error {
	if keep == 0 {
		return os.Remove(path)
	}
	for n := keep; n > 0; n-- {
		if err := os.Rename(Name(path, n-1), Name(path, n)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Append writes data to f, which is open for appending and has the given size. It removes a partial write.
func Append(f *os.File, size int64, data []byte) error {
	n, err := f.Write(data)
	if err != nil && n > 0 {
		return errors.Join(err, f.Truncate(size))
	}
	return err
}
