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

// OwnPath is the namespace of the thread that opens it. Not /proc/self/ns/net: that is the
// main thread's, and the main thread may be inside a workload's namespace at that very moment.
const OwnPath = "/proc/thread-self/ns/net"

// Open opens a network namespace by path, for example /run/netns/cart or
// /proc/4121/ns/net. Whoever holds the file holds the namespace: close it.
//
// Anything that is no namespace file (a pipe, a regular file left behind after an unmount) is an
// error at once; opening never blocks.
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

// Enter runs f on a thread that is inside the network namespace at path and returns f's error.
// Sockets that f opens belong to that namespace for ever and may be used from anywhere.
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

// EnterFile is [Enter] for a namespace that is open already.
func EnterFile(target *os.File, f func() error) error {
	done := make(chan error, 1)
	// A fresh goroutine: the caller's own thread stays out of this, and can be locked by it.
	go enterOn(target, f, done)
	return <-done
}

// ownNamespace is a descriptor of the process's own namespace, in which every thread is that nobody locked.
var ownNamespace = sync.OnceValues(func() (int, error) { return unix.Open(OwnPath, unix.O_RDONLY|unix.O_CLOEXEC, 0) })

// enterOn does the work of EnterFile on its own goroutine.
func enterOn(target *os.File, f func() error, done chan<- error) {
	runtime.LockOSThread()
	if unix.Gettid() == unix.Getpid() {
		// Not on the main thread: /proc/PID/ns/net is its namespace, and if the way back failed it
		// would stand in a workload's for ever. While we hold it, another goroutine gets another.
		defer runtime.UnlockOSThread()
		other := make(chan error, 1)
		go enterOn(target, f, other)
		done <- <-other
		return
	}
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
			// Still locked: the thread dies with this goroutine, and no other goroutine can ever
			// run in the wrong namespace.
			err = errors.Join(err, fmt.Errorf("leave network namespace %s: %w", target.Name(), backErr))
			return
		}
		runtime.UnlockOSThread()
	}()
	err = f()
}

// IsOwn says whether path is the network namespace that this process itself runs in: a
// workload on the host's network, which has no rules of its own and must not get any.
func IsOwn(path string) (bool, error) {
	f, err := Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	type answer struct {
		same bool
		err  error
	}
	done := make(chan answer, 1)
	// A fresh goroutine is never on a thread that a caller moved to another namespace.
	go func() {
		own, err := os.Open(OwnPath)
		if err != nil {
			done <- answer{err: fmt.Errorf("open own network namespace: %w", err)}
			return
		}
		defer own.Close()
		same, err := Same(f, own)
		done <- answer{same, err}
	}()
	a := <-done
	return a.same, a.err
}

// Same says whether two open files are the same network namespace. To tell whether a path is still the
// namespace that it was earlier, keep its [Cookie]: device and inode are reused.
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

// Stay moves the calling thread into the network namespace at path for good. The thread must be locked, and
// its goroutine must end without unlocking it.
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

// Make makes a network namespace, calls setUp inside it (nil: nothing to do) and mounts it at path, as
// ip-netns(8) does. Nothing may be at path. To end it, unmount and remove the file.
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

// Name is how errors call the namespace at path; empty: the process's own.
func Name(path string) string { return cmp.Or(path, "own network namespace") }
