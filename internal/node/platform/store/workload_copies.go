package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
)

// WorkloadCopies is a directory next to the socket with a copy of each workload record. It is usually on a tmpfs, so
// containers do not wait for the disk, can start while it is full, and survive a damaged store.
type WorkloadCopies string

// CopiesBeside returns the directory of copies for the daemon's socket.
func CopiesBeside(socket string) WorkloadCopies {
	return WorkloadCopies(filepath.Join(filepath.Dir(socket), "workloads"))
}

// path returns the file for a namespace cookie. A container ID is not used, because it may be any text.
func (c WorkloadCopies) path(cookie uint64) string {
	return filepath.Join(string(c), strconv.FormatUint(cookie, 10)+".json")
}

// Put writes the copy of a record. If that fails, no copy remains.
func (c WorkloadCopies) Put(r Workload) error {
	raw, err := json.Marshal(r)
	if err == nil {
		err = os.MkdirAll(string(c), 0o700)
	}
	if err == nil {
		err = c.write(c.path(r.Cookie), raw)
	}
	if err != nil {
		_ = os.Remove(c.path(r.Cookie)) // remove the outdated copy
	}
	return err
}

// write replaces a file atomically. It does not sync, because copies are not needed after a reboot.
func (c WorkloadCopies) write(file string, raw []byte) error {
	return atomicfile.Options{NoSync: true}.Write(file, raw, 0o600)
}

// Remove deletes the copy for a namespace cookie.
func (c WorkloadCopies) Remove(cookie uint64) {
	_ = os.Remove(c.path(cookie)) // a leftover copy is harmless, because its namespace is gone
}

func (c WorkloadCopies) releasedMark() string { return filepath.Join(string(c), "released") }

// MarkReleased records that the rules of all workloads were removed on purpose.
func (c WorkloadCopies) MarkReleased() error {
	return errors.Join(os.MkdirAll(string(c), 0o700), c.write(c.releasedMark(), nil))
}

// TakeReleased reports whether MarkReleased was called, and removes its record.
func (c WorkloadCopies) TakeReleased() bool { return os.Remove(c.releasedMark()) == nil }

// List reads all copies by container ID. Unreadable ones are skipped and reported in the error.
func (c WorkloadCopies) List() (map[string]Workload, error) {
	files, err := os.ReadDir(string(c))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	errs := []error{err}
	out := map[string]Workload{}
	for _, f := range files {
		if !strings.HasSuffix(f.Name(), ".json") {
			continue
		}
		var r Workload
		raw, err := os.ReadFile(filepath.Join(string(c), f.Name()))
		if err == nil {
			err = json.Unmarshal(raw, &r)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", filepath.Join(string(c), f.Name()), err))
			continue
		}
		out[r.ID] = r
	}
	return out, errors.Join(errs...)
}

// BootID identifies this boot of the machine, because namespace cookies are reused after a reboot. It is empty if the
// kernel does not report it.
func BootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
}

// SameBoot reports whether a stored boot ID is the current one. An empty ID, as earlier versions stored, counts as
// current.
func SameBoot(boot string) bool { return boot == "" || boot == BootID() }
