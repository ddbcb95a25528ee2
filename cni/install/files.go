package install

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	securejoin "github.com/cyphar/filepath-securejoin"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
)

// host is the node's files: at root in a container, else as they are.
type host struct{ root string }

// at is where a path of the node is for us. Links in it lead to places of the node, too.
func (h host) at(path string) (string, error) {
	if h.root == "" || h.root == "/" {
		return path, nil
	}
	return securejoin.SecureJoin(h.root, path)
}

// entry is where a path of the node is for us, a link itself where it is one.
func (h host) entry(path string) (string, error) {
	dir, err := h.at(filepath.Dir(path))
	return filepath.Join(dir, filepath.Base(path)), err
}

// read reads a file of the node.
func (h host) read(path string) ([]byte, error) {
	at, err := h.at(path)
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(at)
	return text, named(err, path)
}

// named says the node's own path in an error.
func named(err error, path string) error {
	var e *fs.PathError
	if errors.As(err, &e) {
		return &fs.PathError{Op: e.Op, Path: path, Err: e.Err}
	}
	return err
}

// replace puts a whole file in the place of the former one, or nothing: who reads the path meanwhile finds one of
// the two. Mode and owner are those of like, where that is given. check looks at the file before it gets its name.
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
	prepare := func(f *os.File) error { return h.lend(like, f) }
	return atomicfile.Options{Prepare: prepare, Check: check}.Write(to, data, mode)
}

// lend gives a file the mode and owner of another one.
func (h host) lend(like string, f *os.File) error {
	if like == "" {
		return nil
	}
	at, err := h.at(like)
	if err != nil {
		return err
	}
	var st unix.Stat_t
	if err := unix.Stat(at, &st); err != nil {
		return &fs.PathError{Op: "stat", Path: like, Err: err}
	}
	if err := f.Chmod(fs.FileMode(st.Mode & 0o777)); err != nil { // first: after the chown it would need CAP_FOWNER
		return err
	}
	if err := f.Chown(int(st.Uid), int(st.Gid)); !errors.Is(err, fs.ErrPermission) { // root without CAP_CHOWN
		return err
	}
	return nil
}

// remove removes a file of the node; one that is not there is no error.
func (h host) remove(path string) error {
	at, err := h.entry(path)
	if err == nil {
		err = os.Remove(at)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return named(err, path)
}

// advice is what to do about what disks say.
func advice(err error) string {
	switch {
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		return "; free space on that disk and try again"
	case errors.Is(err, unix.EROFS):
		return "; it is mounted read-only: mount it writable, or name another folder (--conf-dir, --bin-dir)"
	case errors.Is(err, fs.ErrPermission):
		return "; run it as root, with CAP_DAC_OVERRIDE if another user owns the folder"
	case errors.Is(err, fs.ErrNotExist): // the folder of plugins: that of networks was read
		return "; name the folder of the runtime's plugins: --bin-dir"
	}
	return ""
}

// clean removes files in the making that an interrupted run has left in a runtime's folders. Nobody else makes any
// while we hold the lock.
func (o Options) clean(h host, f folders) {
	if o.DryRun {
		return
	}
	for _, dir := range append([]string{f.conf, f.nerdctl}, f.bins...) {
		for _, file := range h.glob(filepath.Join(dir, atomicfile.TempPattern)) {
			_ = h.remove(file) // a runtime does not read it
		}
	}
}

// holds says whether a file of the node has this content.
func (h host) holds(path string, data []byte) bool {
	has, err := h.read(path)
	return err == nil && bytes.Equal(has, data)
}
