package procinfo

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
)

const (
	// minTransfer is the payload below which a connection is not counted, in bytes.
	minTransfer = 64 << 10
	// maxTransfers limits the open connections that are tracked for one namespace.
	maxTransfers = 4096
	// busyPause is how long closed connections are not counted after their notifications have overflowed, so that
	// a workload with many short connections does not pay for them.
	busyPause = 30 * time.Minute
)

// Transfers measures the payload of large TCP connections from their sockets. The rules count only first packets.
// It is not safe for concurrent use.
type Transfers struct {
	path    string
	closed  *sockdiag.Conn
	resume  time.Time                    // end of a pause; zero while closed connections are counted
	counted map[uint64]sockdiag.Transfer // open connections, by cookie
}

// OpenTransfers starts measuring a namespace, which it keeps alive until Close.
func OpenTransfers(path string) (*Transfers, error) {
	conn, err := OpenDiag(path)
	if err != nil {
		return nil, err
	}
	if err := conn.WatchClosed(true); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return &Transfers{path: path, closed: conn}, nil
}

// Close stops measuring.
func (t *Transfers) Close() error { return t.closed.Close() }

// Read returns the payload since the last call. It includes open connections only if listOpen is set, because for
// that the kernel walks all connections of the machine. answered has the closed connections, of any size, that were
// established.
func (t *Transfers) Read(listOpen bool) (out []sockdiag.Transfer, answered []sockdiag.Socket, err error) {
	add := func(transfer sockdiag.Transfer) {
		counted := t.counted[transfer.Cookie()]
		transfer.Sent -= min(counted.Sent, transfer.Sent)
		transfer.Received -= min(counted.Received, transfer.Received)
		if transfer.Sent+transfer.Received >= minTransfer && !transfer.Remote.Addr().IsLoopback() {
			out = append(out, transfer)
		}
	}
	open := map[uint64]sockdiag.Transfer{}
	if listOpen {
		err = t.list(open)
	}
	closedErr := t.readClosed(func(transfer sockdiag.Transfer) {
		delete(open, transfer.Cookie())
		add(transfer)
		if transfer.Sent+transfer.Received > 0 { // the acknowledged SYN counts as a byte
			answered = append(answered, transfer.Socket)
		}
	})
	for _, transfer := range open {
		add(transfer)
	}
	if listOpen {
		t.counted = open
	}
	return out, answered, errors.Join(err, closedErr)
}

func (t *Transfers) list(open map[uint64]sockdiag.Transfer) error {
	conn, err := OpenDiag(t.path)
	if err != nil {
		return err
	}
	defer conn.Close()
	return conn.Transfers(func(transfer sockdiag.Transfer) {
		if transfer.Sent+transfer.Received >= minTransfer && len(open) < maxTransfers {
			open[transfer.Cookie()] = transfer
		}
	})
}

func (t *Transfers) readClosed(f func(sockdiag.Transfer)) error {
	err := t.closed.Closed(f)
	switch {
	case errors.Is(err, unix.ENOBUFS):
		t.resume = time.Now().Add(busyPause)
		return errors.Join(t.closed.WatchClosed(false), t.closed.Closed(f))
	case !t.resume.IsZero() && time.Now().After(t.resume):
		t.resume = time.Time{}
		return t.closed.WatchClosed(true)
	}
	return err
}

// OpenDiag opens a connection that lists the sockets of a network namespace.
func OpenDiag(path string) (*sockdiag.Conn, error) {
	ns, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	return sockdiag.Open(ns, path)
}
