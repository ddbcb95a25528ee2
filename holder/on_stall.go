package holder

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// A socket has stalled when the same message is its first at stallChecks checks in a row.
const (
	stallChecks     = 4
	stallCheckEvery = 500 * time.Millisecond
)

// WriteOnStall is like [Client.WriteOnExit], but the holder writes the message when the caller has not read the
// non-blocking socket for two seconds although it has data, and once more after four.
//
// A holder of v0.7.0 or earlier writes nothing.
func (c *Client) WriteOnStall(ctx context.Context, duplicate func() (*os.File, error), message []byte) {
	c.entrust(ctx, "on-stall", duplicate, message)
}

// writeOnStall serves the request "on-stall", which is the last one of its connection.
func writeOnStall(ctx context.Context, conn *net.UnixConn, encoded string, socket *os.File) error {
	fd, message, err := entrusted(encoded, socket)
	if err != nil {
		return err
	}
	defer unix.Close(fd)

	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	watcher.Go(func() {
		for awaitData(ctx, fd) == nil {
			followBacklog(ctx, fd, message)
		}
	})
	awaitEnd(conn)
	return nil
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
func followBacklog(ctx context.Context, fd int, message []byte) {
	ticker := time.NewTicker(stallCheckEvery)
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
