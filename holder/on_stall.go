package holder

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// A socket has stalled when the same message is its first at stallChecks checks in a row.
const stallChecks = 4

// WithStallMessage returns a client whose [Client.WriteOnExit] leaves a second message. The holder writes that one when
// the caller has not read the non-blocking socket for the given time although it has data, and once more after twice
// that time. A holder of v0.7.0 or earlier ignores it.
func (c *Client) WithStallMessage(wait time.Duration, message []byte) *Client {
	return &Client{path: c.path, onStall: fmt.Sprintf("on-stall %d %x", wait.Milliseconds(), message)}
}

// serveOnStall serves the request "on-stall", if that comes next, and returns when the connection ends.
func serveOnStall(ctx context.Context, conn *net.UnixConn, fd int) {
	request, _, err := receive(conn)
	if err != nil {
		return
	}
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()

	var milliseconds uint32
	var message []byte
	if _, err := fmt.Sscanf(request, "on-stall %d %x", &milliseconds, &message); err == nil && milliseconds > 0 {
		watcher.Go(func() {
			for awaitData(ctx, fd) == nil {
				followBacklog(ctx, fd, time.Duration(milliseconds)*time.Millisecond, message)
			}
		})
	}
	awaitEnd(conn)
}

// awaitData returns when a socket has data, or has just had some. The poller knows the socket only meanwhile, so that a
// busy one does not wake this process for each message.
func awaitData(ctx context.Context, fd int) error {
	copied, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return err
	}
	socket := os.NewFile(uintptr(copied), "watched")
	defer socket.Close()
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}

	woken := false
	err = raw.Read(func(uintptr) bool {
		done := woken || firstMessage(fd) != nil
		woken = true
		return done
	})
	if err != nil {
		return err
	}
	return ctx.Err()
}

// followBacklog checks a socket until it is empty, and writes the message if it stalls.
func followBacklog(ctx context.Context, fd int, wait time.Duration, message []byte) {
	ticker := time.NewTicker(wait / stallChecks)
	defer ticker.Stop()
	for previous, unchanged := firstMessage(fd), 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		first := firstMessage(fd)
		if first == nil {
			return
		}
		if !bytes.Equal(first, previous) {
			previous, unchanged = first, 0
			continue
		}

		// The kernel may reply, so writing without end would fill the socket.
		unchanged++
		if unchanged == stallChecks || unchanged == 2*stallChecks {
			_, _ = unix.Write(fd, message) // the client notices a broken socket itself
		}
	}
}

// firstMessage returns the beginning of the first unread message of a socket, or nil.
func firstMessage(fd int) []byte {
	buf := make([]byte, 64)
	n, _, err := unix.Recvfrom(fd, buf, unix.MSG_PEEK|unix.MSG_DONTWAIT)
	if errors.Is(err, unix.ENOBUFS) { // reported once, before the messages that did fit
		n, _, err = unix.Recvfrom(fd, buf, unix.MSG_PEEK|unix.MSG_DONTWAIT)
	}
	if err != nil {
		return nil
	}
	return buf[:n]
}
