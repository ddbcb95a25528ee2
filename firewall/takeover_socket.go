package firewall

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// socketOf returns a duplicate of the netfilter socket with the given netlink port ID in the workload's namespace, and
// the process that holds it.
func (ns *Namespace) socketOf(port uint32) (*nft.Socket, foreignOwner, error) {
	inode, err := ns.socketInode(port)
	if err != nil {
		return nil, foreignOwner{}, err
	}
	node, err := os.Readlink("/proc/thread-self/ns/net")
	if err != nil {
		return nil, foreignOwner{}, err
	}
	lastErr := errNoHolder
	fds, err := filepath.Glob("/proc/[0-9]*/fd/[0-9]*")
	if err != nil {
		return nil, foreignOwner{}, err
	}
	for _, path := range fds {
		if link, err := os.Readlink(path); err != nil || link != "socket:["+inode+"]" {
			continue
		}
		procDir := filepath.Dir(filepath.Dir(path)) // /proc/PID
		pid, _ := strconv.Atoi(filepath.Base(procDir))
		fd, _ := strconv.Atoi(filepath.Base(path))
		name, _ := os.ReadFile(procDir + "/comm")
		process := foreignOwner{pid: pid, name: netlink.Text(bytes.TrimSpace(name))}
		if namespace, err := os.Readlink(procDir + "/ns/net"); err == nil && namespace == node {
			return nil, process, errOnNode
		}
		s, err := ns.copySocket(pid, fd, port)
		if err == nil {
			return s, process, nil
		}
		lastErr = fmt.Errorf("the socket of %s (pid %d) cannot be copied: %w", process.name, pid, err)
	}
	return nil, foreignOwner{}, lastErr
}

// socketInode returns the inode of the netfilter socket with the given port in the workload's namespace.
func (ns *Namespace) socketInode(port uint32) (string, error) {
	list, err := netns.ReadFile(ns.file, "/proc/thread-self/net/netlink")
	if err != nil {
		return "", err
	}
	wantProtocol := strconv.Itoa(unix.NETLINK_NETFILTER)
	wantPort := strconv.FormatUint(uint64(port), 10)
	for line := range strings.Lines(string(list)) {
		columns := strings.Fields(line) // sk Eth Pid Groups Rmem Wmem Dump Locks Drops Inode
		if len(columns) == 10 && columns[1] == wantProtocol && columns[2] == wantPort {
			return columns[9], nil
		}
	}
	return "", errNoHolder
}

// copySocket copies a descriptor of another process, and verifies that it is still the expected socket.
func (ns *Namespace) copySocket(pid, fd int, port uint32) (*nft.Socket, error) {
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(process)
	n, err := unix.PidfdGetfd(process, fd, 0)
	if err != nil {
		return nil, err
	}
	s := &nft.Socket{FD: n, Where: ns.path, Seq: 1 << 30}
	name, err := unix.Getsockname(n)
	addr, isNetlink := name.(*unix.SockaddrNetlink)
	if err != nil || !isNetlink || addr.Pid != port {
		return nil, errors.Join(fmt.Errorf("descriptor %d is another one now", fd), err, s.Close())
	}
	theirs, err := unix.GetsockoptUint64(n, unix.SOL_SOCKET, unix.SO_NETNS_COOKIE)
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	own, err := unix.GetsockoptUint64(ns.workloadSock.FD, unix.SOL_SOCKET, unix.SO_NETNS_COOKIE)
	if err != nil || own != theirs {
		return nil, errors.Join(errors.New("it belongs to another namespace"), err, s.Close())
	}
	if err := s.Prepare(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}
