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

// LogTo tells the reader of the namespace's flow log where our sets are, now and whenever they move.
func (ns *Namespace) LogTo(r *Reader) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	ns.reader = r
	flowlog.UseTable(r, cmp.Or(ns.fallback[TableName], TableName))
}

// log is who reads the namespace's flow log; nil: nobody.
func (ns *Namespace) log() *Reader {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	return ns.reader
}

// FreeLog ends somebody's hold on the namespace's flow log, which he could take while nobody read it:
// [NewReader] works again, unless he is faster. It says who it was, where that is known.
//
// The log belongs to a socket, as a table does, and is freed in the same way, see [Namespace.reclaim].
func (ns *Namespace) FreeLog() (process string, pid int, err error) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	port, err := ns.logPort()
	if err != nil || port == 0 {
		return "", 0, err
	}
	socket, who, err := ns.socketOf(port)
	if err != nil {
		return who.name, who.pid, fmt.Errorf("free the flow log: %w", err)
	}
	defer socket.Close()
	return who.name, who.pid, socket.Send(nflog.Release(LogGroup))
}

// logPort is the port of the socket that reads the flow log; zero: none does. Source: seq_show in
// net/netfilter/nfnetlink_log.c.
func (ns *Namespace) logPort() (port uint32, err error) {
	var list []byte
	err = netns.EnterFile(ns.file, func() (err error) {
		list, err = os.ReadFile("/proc/thread-self/net/netfilter/nfnetlink_log")
		return err
	})
	for line := range bytes.Lines(list) {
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
