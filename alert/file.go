package alert

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/bulkhead-firewall/bulkhead/internal/files/logfile"
)

// File is a [Sink] that writes one JSON object per line to a file with mode 0640. It rotates the file by size, to
// path.1 (the newest) through path.N. A line is written completely or not at all, even if the disk is full.
type File struct {
	path string
	max  int64 // size in bytes at which the file is rotated
	keep int   // number of rotated files to keep

	f    *os.File
	size int64
}

// OpenFile opens or creates the file at path. maxBytes is the size at which it is rotated (default 16 MiB), and keep is
// the number of old files (default 4; -1 for none).
func OpenFile(path string, maxBytes int64, keep int) (*File, error) {
	if maxBytes <= 0 {
		maxBytes = 16 << 20
	}
	keep = cmp.Or(keep, 4)
	w := &File{path: path, max: maxBytes, keep: max(keep, 0)}
	return w, w.open()
}

// open opens the file. If a crash left the last line incomplete, it appends a newline.
func (w *File) open() error {
	f, err := os.OpenFile(w.path, os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o640)
	if err != nil {
		return fmt.Errorf("open alert log: %w", err)
	}
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return errors.Join(fmt.Errorf("open alert log %s: %w", w.path, err), f.Close())
	}
	w.f = f
	w.size = size
	var last [1]byte
	if size > 0 {
		if _, err := f.ReadAt(last[:], size-1); err == nil && last[0] != '\n' {
			return w.write([]byte("\n"))
		}
	}
	return nil
}

// Send appends an alert. After an error the next call tries again.
func (w *File) Send(a Alert) error {
	line, err := json.Marshal(a)
	if err != nil {
		return fmt.Errorf("alert log %s: %w", w.path, err)
	}
	if err := w.reopenIfMoved(); err != nil {
		return err
	}
	line = append(line, '\n')
	if w.size > 0 && w.size+int64(len(line)) > w.max {
		if err := w.rotate(); err != nil {
			return err
		}
	}
	return w.write(line)
}

// reopenIfMoved reopens the file if it was moved or removed, for example by logrotate.
func (w *File) reopenIfMoved() error {
	if w.f != nil {
		atPath, pathErr := os.Stat(w.path)
		opened, openedErr := w.f.Stat()
		if pathErr == nil && openedErr == nil && os.SameFile(atPath, opened) {
			w.size = opened.Size()
			return nil
		}
		w.Close()
	}
	return w.open()
}

// write appends all of data, or nothing.
func (w *File) write(data []byte) error {
	if err := logfile.Append(w.f, w.size, data); err != nil {
		return fmt.Errorf("write alert log: %w; alerts are kept in memory only", err)
	}
	w.size += int64(len(data))
	return nil
}

// rotate moves path to path.1, path.1 to path.2 and so on, and starts a new file.
func (w *File) rotate() error {
	w.Close()
	if err := logfile.Rotate(w.path, w.keep); err != nil {
		return fmt.Errorf("rotate alert log: %w", err)
	}
	return w.open()
}

// Close closes the file.
func (w *File) Close() error {
	if w.f == nil {
		return nil
	}
	err := w.f.Close()
	w.f = nil
	if err != nil {
		return fmt.Errorf("close alert log %s: %w", filepath.Clean(w.path), err)
	}
	return nil
}
