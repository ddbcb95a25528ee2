// Package netns opens and identifies network namespaces and runs functions inside them.
package netns

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync"

	"golang.org/x/sys/unix"
)

// OwnPath is the namespace of the thread that opens it. /proc/self/ns/net is the main thread's, which may be in a
// workload's namespace at that moment.
const OwnPath = "/proc/thread-self/ns/net"

// Open opens a network namespace by path, such as /run/netns/cart or /proc/4121/ns/net. The file keeps the namespace
// alive until it is closed.
//
// Open never blocks. Any other kind of file, such as a pipe or the regular file that remains after an unmount, is an
// error.
func Open(path string) (*os.File, error) {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NONBLOCK|unix.O_NOCTTY, 0)
	if err != nil {
		return nil, fmt.Errorf("open network namespace %s: %w", path, err)
	}
	kind, err := unix.IoctlRetInt(fd, unix.NS_GET_NSTYPE)
	if err != nil || kind != unix.CLONE_NEWNET {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("open network namespace %s: not a network namespace", path)
	}
	return os.NewFile(uintptr(fd), path), nil
}

// OpenNode is like [Open], but an empty path or [OwnPath] means the namespace of the process, even if the caller's
// thread has entered another one.
func OpenNode(path string) (f *os.File, err error) {
	if path != "" && path != OwnPath {
		return Open(path)
	}
	done := make(chan struct{})
	go func() { // a new goroutine never runs on a thread that is locked to another namespace
		defer close(done)
		f, err = Open(OwnPath)
	}()
	<-done
	return f, err
}

// Enter runs f on a thread in the network namespace at path and returns its error. Sockets that f opens stay in that
// namespace and may be used from any thread.
//
// f must not start goroutines that expect the namespace, and must not unlock its thread.
func Enter(path string, f func() error) error {
	target, err := Open(path)
	if err != nil {
		return err
	}
	defer target.Close()
	return EnterFile(target, f)
}

// EnterFile is like [Enter], for an open namespace.
func EnterFile(target *os.File, f func() error) error {
	done := make(chan error, 1)
	// A new goroutine leaves the caller's thread unchanged, even if it is locked.
	go enterOn(target, f, done)
	return <-done
}

// ReadFile reads a file whose contents depend on the network namespace, such as those in /proc/thread-self/net.
func ReadFile(ns *os.File, name string) (data []byte, err error) {
	err = EnterFile(ns, func() (err error) {
		data, err = os.ReadFile(name)
		return err
	})
	return data, err
}

// ownNamespace is a descriptor of the process's own namespace, which all unlocked threads are in.
var ownNamespace = sync.OnceValues(func() (int, error) { return unix.Open(OwnPath, unix.O_RDONLY|unix.O_CLOEXEC, 0) })

// enterOn does the work of EnterFile on its own goroutine.
func enterOn(target *os.File, f func() error, done chan<- error) {
	runtime.LockOSThread()
	if unix.Gettid() == unix.Getpid() {
		// Avoid the main thread: /proc/PID/ns/net shows its namespace, and the runtime cannot discard it if switching
		// back fails. Keeping it locked here forces the goroutine below onto another thread.
		defer runtime.UnlockOSThread()
		other := make(chan error, 1)
		go enterOn(target, f, other)
		done <- <-other
		return
	}
	// This error remains only if f does not return, as when a test fails in it.
	err := fmt.Errorf("inside network namespace %s: the function ended its goroutine", target.Name())
	defer func() { done <- err }()
	home, openErr := ownNamespace()
	if openErr != nil {
		runtime.UnlockOSThread() // nothing was changed yet
		err = fmt.Errorf("open own network namespace: %w", openErr)
		return
	}
	if setErr := unix.Setns(int(target.Fd()), unix.CLONE_NEWNET); setErr != nil {
		runtime.UnlockOSThread()
		err = fmt.Errorf("enter network namespace %s: %w", target.Name(), setErr)
		return
	}
	defer func() {
		if backErr := unix.Setns(home, unix.CLONE_NEWNET); backErr != nil {
			// Leave the thread locked, so that it ends with this goroutine and no other goroutine runs in the wrong
			// namespace.
			err = errors.Join(err, fmt.Errorf("leave network namespace %s: %w", target.Name(), backErr))
			return
		}
		runtime.UnlockOSThread()
	}()
	err = f()
}

// IsOwn reports whether path is this process's network namespace. A workload on the host's network must get no rules.
func IsOwn(path string) (bool, error) {
	f, err := Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	own, err := OpenNode("")
	if err != nil {
		return false, err
	}
	defer own.Close()
	return Same(f, own)
}

// Same reports whether two open files are the same network namespace. To compare with an earlier namespace, use its
// [Cookie], because inodes are reused.
func Same(a, b *os.File) (bool, error) {
	ia, err := a.Stat()
	if err != nil {
		return false, fmt.Errorf("compare network namespaces: %w", err)
	}
	ib, err := b.Stat()
	if err != nil {
		return false, fmt.Errorf("compare network namespaces: %w", err)
	}
	return os.SameFile(ia, ib), nil
}

// InOurUserNamespace reports whether the user namespace of this process is known to own a network namespace.
func InOurUserNamespace(ns *os.File) bool {
	fd, err := unix.IoctlRetInt(int(ns.Fd()), unix.NS_GET_USERNS)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	var owner, ours unix.Stat_t
	if unix.Fstat(fd, &owner) != nil || unix.Stat("/proc/self/ns/user", &ours) != nil {
		return false
	}
	return owner.Dev == ours.Dev && owner.Ino == ours.Ino
}

// Stay permanently moves the calling thread into the network namespace at path. The thread must be locked, and its
// goroutine must end without unlocking it.
func Stay(path string) error {
	f, err := Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := unix.Setns(int(f.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("enter network namespace %s: %w", path, err)
	}
	return nil
}

// Make creates a network namespace, calls setUp in it unless that is nil, and mounts it at path, as ip-netns(8) does.
// path must not exist. To delete the namespace, unmount and remove the file.
func Make(path string, setUp func() error) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDONLY, 0o444)
	if err != nil {
		return fmt.Errorf("make network namespace: %w", err)
	}
	f.Close()
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with the goroutine
		err := unix.Unshare(unix.CLONE_NEWNET)
		if err == nil && setUp != nil {
			err = setUp()
		}
		if err == nil {
			err = unix.Mount(OwnPath, path, "none", unix.MS_BIND, "")
		}
		done <- err
	}()
	if err := <-done; err != nil {
		return errors.Join(fmt.Errorf("make network namespace %s: %w", path, err), os.Remove(path))
	}
	return nil
}

// Name returns the name of the namespace at path for error messages. An empty path is the process's own.
func Name(path string) string { return cmp.Or(path, "own network namespace") }
