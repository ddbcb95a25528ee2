package cni

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/containernetworking/cni/pkg/types"
	"golang.org/x/sys/unix"
)

// namespaceID identifies a namespace while it exists. The kernel reuses the numbers, so it must not be stored.
type namespaceID struct{ dev, ino uint64 }

// namespaceAt identifies the network namespace at a path.
func namespaceAt(path string) (namespaceID, error) {
	// O_NONBLOCK, because the path could be a FIFO.
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return namespaceID{}, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	defer unix.Close(fd)
	var fsys unix.Statfs_t
	if err := unix.Fstatfs(fd, &fsys); err != nil {
		return namespaceID{}, &fs.PathError{Op: "statfs", Path: path, Err: err}
	}
	kind := 0
	if fsys.Type == unix.NSFS_MAGIC {
		kind, _ = unix.IoctlRetInt(fd, unix.NS_GET_NSTYPE)
	}
	if kind != unix.CLONE_NEWNET {
		return namespaceID{}, fmt.Errorf("%s: not a network namespace", path)
	}
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return namespaceID{}, &fs.PathError{Op: "stat", Path: path, Err: err}
	}
	return namespaceID{dev: uint64(st.Dev), ino: st.Ino}, nil
}

// isHost reports whether id is the network namespace of the plugin, which is the node's, or that of process 1. A
// container's rules must not be installed in either.
func isHost(id namespaceID) bool {
	for _, path := range []string{"/proc/thread-self/ns/net", "/proc/1/ns/net"} {
		if host, err := namespaceAt(path); err == nil && host == id {
			return true
		}
	}
	return false
}

// checkNetNS verifies that path is a container's network namespace, and that the daemon would resolve it to the same
// one.
func checkNetNS(path string) *types.Error {
	if !filepath.IsAbs(path) {
		return fail(types.ErrInvalidNetNS, nil, "CNI_NETNS %q: want an absolute path", path)
	}
	clean := filepath.Clean(path)
	if strings.HasPrefix(clean, "/proc/self/") || strings.HasPrefix(clean, "/proc/thread-self/") {
		return fail(types.ErrInvalidNetNS, nil,
			"CNI_NETNS %s: depends on the calling process; use the path of a mounted namespace or /proc/PID/ns/net", path)
	}
	id, err := namespaceAt(path)
	if err != nil {
		return fail(types.ErrInvalidNetNS, err, "CNI_NETNS %s: no network namespace is there", path)
	}
	if isHost(id) {
		return fail(types.ErrInvalidNetNS, nil, "CNI_NETNS %s: this is the host's own namespace, which is not a workload", path)
	}
	return nil
}
