package server

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// maxSocketPath is the size of sun_path without its NUL (unix(7)) and without the suffix of the temporary name.
const maxSocketPath = 107 - len(socketTemp)

const (
	socketMode = 0o660
	socketTemp = ".new"
	lockSuffix = ".lock"
)

// Alone takes the lock of a socket, so that no daemon can start on it until end is called. Tools use it while they work on
// a daemon's state. It fails if a running daemon owns the socket; the error then names that daemon's PID.
func Alone(socket string) (end func(), err error) {
	if err := os.MkdirAll(filepath.Dir(socket), 0o755); err != nil {
		return nil, fmt.Errorf("own %s: %w", socket, err)
	}
	f, err := lock(socket)
	if err != nil {
		return nil, err
	}
	return func() { unlock(f) }, nil
}

// unlock removes the file before releasing the lock, so that the next daemon creates a new one.
func unlock(f *os.File) {
	os.Remove(f.Name())
	f.Close()
}

// lock takes the lock file next to the socket, which the kernel releases when the owner dies. The file contains the
// owner's PID, for the error message.
func lock(socket string) (*os.File, error) {
	path := socket + lockSuffix
	for {
		f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|unix.O_CLOEXEC|unix.O_NOFOLLOW, 0o600)
		if err != nil {
			return nil, fmt.Errorf("own %s: %w", socket, err)
		}
		if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
			pid := make([]byte, 16)
			n, _ := f.Read(pid)
			f.Close()
			if errors.Is(err, unix.EWOULDBLOCK) {
				return nil, fmt.Errorf("own %s: held by pid %s; stop the other daemon", socket, strings.TrimSpace(string(pid[:n])))
			}
			return nil, fmt.Errorf("own %s: lock %s: %w", socket, path, err)
		}
		// The previous owner removes the file before unlocking it, so the locked file may be unlinked. If so, try again.
		if isFileAt(f, path) {
			// Errors in writing the PID are ignored, because a full disk must not keep the daemon from starting.
			f.Truncate(0)
			fmt.Fprintf(f, "%d\n", os.Getpid())
			return f, nil
		}
		f.Close()
	}
}

// isFileAt reports whether path still names an open file.
func isFileAt(f *os.File, path string) bool {
	opened, err := f.Stat()
	if err != nil {
		return false
	}
	current, err := os.Stat(path)
	return err == nil && os.SameFile(opened, current)
}

// listen creates the socket, replacing one that a dead daemon left. It sets the mode and group before the socket gets
// its name. The caller holds the lock.
func listen(socket string, gid int) (*net.UnixListener, error) {
	if err := checkStale(socket); err != nil {
		return nil, err
	}
	temp := socket + socketTemp
	if err := os.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: temp, Net: "unix"})
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", socket, err)
	}
	l.SetUnlinkOnClose(false) // the name may belong to another daemon by then
	err = os.Chmod(temp, socketMode)
	if err == nil && gid > 0 {
		err = os.Chown(temp, -1, gid)
	}
	if err == nil {
		err = os.Rename(temp, socket)
	}
	if err != nil {
		l.Close()
		os.Remove(temp)
		return nil, fmt.Errorf("listen on %s: %w", socket, err)
	}
	return l, nil
}

// admitGroup lets one more group connect, as setfacl -m g:GID:rw would (acl(5), linux/posix_acl_xattr.h).
func admitGroup(socket string, gid uint32) error {
	const (
		version   = 2
		readWrite = 6
		noID      = ^uint32(0)
	)
	entries := []struct {
		tag, perm uint16
		id        uint32
	}{
		{0x01, readWrite, noID}, // owner
		{0x04, readWrite, noID}, // its group
		{0x08, readWrite, gid},  // the additional group
		{0x10, readWrite, noID}, // mask
		{0x20, 0, noID},         // others
	}
	acl := binary.LittleEndian.AppendUint32(nil, version)
	for _, e := range entries {
		acl = binary.LittleEndian.AppendUint16(acl, e.tag)
		acl = binary.LittleEndian.AppendUint16(acl, e.perm)
		acl = binary.LittleEndian.AppendUint32(acl, e.id)
	}
	if err := unix.Setxattr(socket, "system.posix_acl_access", acl, 0); err != nil {
		return fmt.Errorf("set the ACL of %s: %w", socket, err)
	}
	return nil
}

// checkStale returns an error if the path exists and is not a socket, or if another process listens on it.
func checkStale(socket string) error {
	fi, err := os.Lstat(socket)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("own %s: %w", socket, err)
	}
	if fi.Mode().Type() != fs.ModeSocket {
		return fmt.Errorf("own %s: the file exists and is not a socket; move it or configure another path", socket)
	}
	c, err := net.DialTimeout("unix", socket, time.Second)
	if err == nil {
		c.Close()
		return fmt.Errorf("own %s: another process is listening on it; stop it", socket)
	}
	if !errors.Is(err, unix.ECONNREFUSED) {
		return fmt.Errorf("own %s: %w", socket, err)
	}
	return nil
}

// checkPath rejects paths that the kernel would reject or truncate.
func checkPath(socket string) error {
	if !filepath.IsAbs(socket) {
		return fmt.Errorf("socket %q: want an absolute path", socket)
	}
	if len(socket) > maxSocketPath {
		return fmt.Errorf("socket %s: %d bytes, at most %d", socket, len(socket), maxSocketPath)
	}
	return nil
}
