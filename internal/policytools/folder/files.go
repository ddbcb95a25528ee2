package folder

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
)

// writeError reports that a file could not be written or removed.
type writeError struct{ error }

func (e *writeError) Error() string { return "write policies: " + e.error.Error() }
func (e *writeError) Unwrap() error { return e.error }

// WriteFile writes a file atomically and creates its directory if needed.
func WriteFile(path string, data []byte) error {
	return WriteFiles(api.File{Name: path, Data: string(data)})
}

// WriteFiles is like [WriteFile] for several files. It replaces none until the content of all is on the disk, so a full
// disk changes nothing.
func WriteFiles(files ...api.File) error {
	if len(files) == 0 {
		return nil
	}
	path := files[0].Name
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}

	// The other files are written between the two steps of this one.
	o := atomicfile.Options{Check: func(string) error { return WriteFiles(files[1:]...) }}
	perm, exists, err := permissionsFor(path)
	if err == nil {
		o.NoSync = !exists // a crash cannot destroy earlier content
		err = o.Write(path, []byte(files[0].Data), perm)
	}

	var other *writeError
	if err == nil || errors.As(err, &other) {
		return err
	}
	return &writeError{fmt.Errorf("%s: %w", files[0].Name, err)}
}

// permissionsFor returns the permissions of a file. For a new one it creates the directory, whose permissions limit them.
func permissionsFor(path string) (perm fs.FileMode, exists bool, err error) {
	if info, err := os.Stat(path); err == nil {
		return info.Mode().Perm(), true, nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return 0, false, err
	}
	dir, err := os.Stat(filepath.Dir(path))
	if err != nil {
		return 0, false, err
	}
	return 0o644 & dir.Mode().Perm(), false, nil
}
