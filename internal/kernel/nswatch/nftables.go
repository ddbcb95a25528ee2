package nswatch

import (
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/watch"
)

// canaryPause is the shortest interval between creations of the canary table. It limits the events from a container
// that deletes the table in a loop.
const canaryPause = time.Second

// readNftables reports the transactions of other programs.
func (w *Watch) readNftables(b []byte) {
	for m := range netlink.Messages(b) {
		if c, foreign := w.ruleset.Read(m); foreign {
			w.emitChanges(0, c)
			if c.Flushed {
				w.recreateCanary(time.Now())
			}
		}
	}
}

// recreateCanary creates the canary table now, or after canaryPause.
func (w *Watch) recreateCanary(now time.Time) {
	if w.recreate != nil {
		return // already scheduled
	}
	if wait := w.canaryCreated.Add(canaryPause).Sub(now); wait > 0 {
		w.recreate = time.AfterFunc(wait, func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.recreate = nil
			if !w.closed {
				w.createCanary(time.Now())
			}
		})
		return
	}
	w.createCanary(now)
}

func (w *Watch) createCanary(now time.Time) {
	w.canaryCreated = now
	err := w.canary.create()
	if err != nil && !w.canaryFailed {
		w.emit(watch.Change{
			Time:  now,
			Kind:  watch.Nftables,
			Table: canaryName,
			What:  "the canary table cannot be created, a flush would not be noticed: " + err.Error(),
		})
	}
	w.canaryFailed = err != nil
}

// ownPorts returns the ports of the sockets whose changes are Bulkhead's. No other socket can have such a port while
// they are open.
func (w *Watch) ownPorts() []uint32 {
	ports := []uint32{w.canary.sock.Port}
	if w.cfg.OwnPort != 0 {
		ports = append(ports, w.cfg.OwnPort)
	}
	return ports
}

// isOwn reports whether this process made a transaction. It checks the port and the thread, because the process name
// can be forged. Events from ownPorts are normally dropped by the socket filter already; see ignorePorts. The thread ID
// identifies the other sockets of this process, but can be compared only in the initial PID namespace.
func (w *Watch) isOwn(port uint32, thread int) bool {
	if slices.Contains(w.ownPorts(), port) {
		return true
	}
	if !inInitialPIDNamespace() {
		return false // the ID is from another PID namespace
	}
	_, err := os.Stat(fmt.Sprintf("/proc/self/task/%d", thread))
	return err == nil
}

// inInitialPIDNamespace reports whether the process is in the initial PID namespace, whose inode is fixed
// (PROC_PID_INIT_INO in linux/proc_ns.h). Only there do its thread IDs match those in events.
func inInitialPIDNamespace() bool {
	link, err := os.Readlink("/proc/self/ns/pid")
	return err == nil && link == "pid:[4026531836]"
}

// ignorePorts attaches a filter that drops the events caused by the given ports before they use buffer space. All
// messages of one datagram have the same cause, so the filter checks only the first.
func ignorePorts(fd int, ports []uint32) error {
	const portAt = 12 // nlmsg_pid in struct nlmsghdr
	code := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: portAt}}
	for _, p := range ports {
		// The filter loads big-endian values, but the header is in host order.
		k := binary.BigEndian.Uint32(binary.NativeEndian.AppendUint32(nil, p))
		code = append(code,
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jf: 1, K: k}, // for another port, skip the next instruction
			unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: 0})                       // drop the datagram
	}
	code = append(code, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: 1 << 31}) // accept the whole datagram
	return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER,
		&unix.SockFprog{Len: uint16(len(code)), Filter: &code[0]})
}
