package firewall

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/flowlog"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nflog"
)

// LogTo registers r as the reader of the namespace's flow log, and notifies it whenever the workload's table changes
// its name.
func (ns *Namespace) LogTo(r *Reader) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	ns.reader = r
	flowlog.UseTable(r, cmp.Or(ns.fallback[TableName], TableName))
}

// log returns the reader of the flow log, or nil.
func (ns *Namespace) log() *Reader {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	return ns.reader
}

// FreeLog unbinds the flow log from a process that bound it while no daemon was reading, so that [NewReader] can
// succeed. It returns that process if it is known.
//
// Like a table, the log belongs to a socket, and is freed through a copy of that socket.
func (ns *Namespace) FreeLog() (process string, pid int, err error) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	port, err := ns.logPort()
	if err != nil || port == 0 {
		return "", 0, err
	}
	socket, owner, err := ns.socketOf(port)
	if err != nil {
		return owner.name, owner.pid, fmt.Errorf("free the flow log: %w", err)
	}
	defer socket.Close()
	return owner.name, owner.pid, socket.Send(nflog.Release(LogGroup))
}

// logPort returns the port of the socket that reads the flow log, or zero. Source: seq_show in
// net/netfilter/nfnetlink_log.c.
func (ns *Namespace) logPort() (port uint32, err error) {
	list, err := netns.ReadFile(ns.file, "/proc/thread-self/net/netfilter/nfnetlink_log")
	for line := range bytes.Lines(list) { // a read error is handled below
		var group uint16
		if _, err := fmt.Sscan(string(line), &group, &port); err == nil && group == LogGroup {
			return port, nil
		}
	}
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return 0, err
}
