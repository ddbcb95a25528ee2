package install

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	securejoin "github.com/cyphar/filepath-securejoin"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
)

// host accesses the node's files, which in a container are mounted at root.
type host struct{ root string }

// at returns the local path for a path of the node. Symbolic links are resolved within the node's root.
func (h host) at(path string) (string, error) {
	if h.root == "" || h.root == "/" {
		return path, nil
	}
	return securejoin.SecureJoin(h.root, path)
}

// entry is like [host.at], but does not follow a symbolic link in the last element of the path.
func (h host) entry(path string) (string, error) {
	dir, err := h.at(filepath.Dir(path))
	return filepath.Join(dir, filepath.Base(path)), err
}

// read reads a file of the node.
func (h host) read(path string) ([]byte, error) {
	local, err := h.at(path)
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(local)
	return text, named(err, path)
}

// named replaces the local path in a PathError with the path as the node sees it.
func named(err error, path string) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return &fs.PathError{Op: e.Op, Path: path, Err: e.Err}
	}
	return err
}

// replace writes a file atomically. If like is set, the file gets that file's mode and owner. check, if set, validates
// the temporary file before it is renamed.
func (h host) replace(path string, data []byte, mode fs.FileMode, like string, check func(file string) error) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("write %s: %w%s; nothing was changed there", path, named(err, path), advice(err))
		}
	}()
	to, err := h.entry(path)
	if err != nil {
		return err
	}
	prepare := func(f *os.File) error { return h.copyOwnership(like, f) }
	return atomicfile.Options{Prepare: prepare, Check: check}.Write(to, data, mode)
}

// copyOwnership gives f the same mode and owner as the file named by like.
func (h host) copyOwnership(like string, f *os.File) error {
	if like == "" {
		return nil
	}
	local, err := h.at(like)
	if err != nil {
		return err
	}
	var st unix.Stat_t
	if err := unix.Stat(local, &st); err != nil {
		return &fs.PathError{Op: "stat", Path: like, Err: err}
	}
	// Chmod comes first, because after Chown it would need CAP_FOWNER.
	if err := f.Chmod(fs.FileMode(st.Mode & 0o777)); err != nil {
		return err
	}
	// Tolerate running as root without CAP_CHOWN.
	if err := f.Chown(int(st.Uid), int(st.Gid)); !errors.Is(err, fs.ErrPermission) {
		return err
	}
	return nil
}

// remove removes a file of the node. A missing file is not an error.
func (h host) remove(path string) error {
	local, err := h.entry(path)
	if err == nil {
		err = os.Remove(local)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return named(err, path)
}

// advice returns the remedy for a file system error.
func advice(err error) string {
	switch {
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		return "; free space on that disk and try again"
	case errors.Is(err, unix.EROFS):
		return "; it is mounted read-only: mount it writable, or name another folder (--conf-dir, --bin-dir)"
	case errors.Is(err, fs.ErrPermission):
		return "; run it as root, with CAP_DAC_OVERRIDE if another user owns the folder"
	case errors.Is(err, fs.ErrNotExist): // only the plugin directory can be missing: the configuration directory was already read
		return "; name the folder of the runtime's CNI plugins: --bin-dir"
	}
	return ""
}

// clean removes the temporary files of an interrupted run from a runtime's directories. The caller holds the lock, so
// no other run is using them.
func (o Options) clean(h host, f folders) {
	if o.DryRun {
		return
	}
	for _, dir := range append([]string{f.conf, f.nerdctl}, f.bins...) {
		for _, file := range h.glob(filepath.Join(dir, atomicfile.TempPattern)) {
			_ = h.remove(file) // runtimes ignore it
		}
	}
}

// holds reports whether a file of the node has this content. It reads in pieces, because the file may be a program.
func (h host) holds(path string, data []byte) bool {
	local, err := h.at(path)
	if err != nil {
		return false
	}
	f, err := os.Open(local)
	if err != nil {
		return false
	}
	defer f.Close()
	piece := make([]byte, 32<<10)
	for {
		n, err := f.Read(piece)
		if !bytes.HasPrefix(data, piece[:n]) {
			return false
		}
		data = data[n:]
		if err != nil {
			return err == io.EOF && len(data) == 0
		}
	}
}
