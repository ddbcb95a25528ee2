package firewall

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
)

// SocketOf returns the inode and the owning user of the client's socket for a record. path is the client's namespace.
// It fails with ENOENT if the socket is already closed.
func SocketOf(path string, r *flow.Record) (inode, uid uint32, err error) {
	d, err := sockdiag.OpenPath(path)
	if err != nil {
		return 0, 0, err
	}
	defer d.Close()
	client := netip.AddrPortFrom(r.Client, r.ClientPort)
	server := netip.AddrPortFrom(r.Server, r.Port)
	inode, uid, err = d.Owner(uint8(r.Protocol), client, server)
	if err != nil {
		return 0, 0, fmt.Errorf("%s: socket of %s port %d: %w", path, r.Client, r.ClientPort, err)
	}
	return inode, uid, nil
}

// Sending describes a TCP connection and the number of bytes that its peer has acknowledged.
type Sending struct {
	Local, Remote netip.AddrPort
	Bytes         uint64
}

// SentMost returns the open connection of a network namespace that has sent the most bytes, if there is one.
func SentMost(path string) (most Sending, found bool, err error) {
	d, err := sockdiag.OpenPath(path)
	if err != nil {
		return most, false, err
	}
	defer d.Close()
	err = d.Transfers(func(t sockdiag.Transfer) {
		if t.Sent > most.Bytes {
			most = Sending{t.Local, t.Remote, t.Sent}
			found = true
		}
	})
	return most, found, err
}

// unconnected reports whether the namespace has no TCP socket, as is the case before its first process starts. It reads
// the kernel's counters, because listing sockets would walk those of the whole machine.
func (ns *Namespace) unconnected() bool {
	inUse := false
	err := netns.EnterFile(ns.file, func() error {
		for _, file := range []string{"sockstat", "sockstat6"} {
			text, err := os.ReadFile("/proc/thread-self/net/" + file)
			if err != nil && !errors.Is(err, os.ErrNotExist) { // sockstat6 is missing without IPv6
				return err
			}
			for line := range strings.Lines(string(text)) {
				f := strings.Fields(line) // TCP: inuse 0 orphan 0 …
				if len(f) > 2 && strings.HasPrefix(f[0], "TCP") && f[2] != "0" {
					inUse = true
				}
			}
		}
		return nil
	})
	return err == nil && !inUse
}
