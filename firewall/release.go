package firewall

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// Release deletes all of our tables in a workload's namespace and returns their number. It is for use while no daemon
// runs. owner is the previous daemon's socket from [Namespace.Hold], or nil if the tables have no owner.
//
// If a running process owns a table, Release fails with EPERM and deletes nothing.
func Release(ns, owner *os.File) (tables int, err error) {
	s, _, err := insideSocket(owner, ns, ns.Name())
	if err != nil {
		return 0, err
	}
	defer s.Close()
	b := nft.NewBatch()
	err = s.EachTable(0, func(f Family, name string, _ uint32) {
		ourFamily := f == FamilyINet || f == FamilyNetdev
		ourName := name == TableName || strings.HasPrefix(name, GuardPrefix)
		if ourFamily && ourName {
			nft.EncodeChange(Change{Op: DeleteTable, Table: &Table{Family: f, Name: name}}, b, 0)
			tables++
		}
	})
	if err != nil {
		return 0, err
	}
	if err := s.Commit(b); err != nil {
		return 0, fmt.Errorf("release rules: %w", err)
	}
	return tables, nil
}

// NamespaceOf opens the network namespace that a socket belongs to. Source: SIOCGSKNS in net/socket.c.
func NamespaceOf(socket *os.File) (*os.File, error) {
	fd, err := unix.IoctlRetInt(int(socket.Fd()), unix.SIOCGSKNS)
	if err != nil {
		return nil, fmt.Errorf("network namespace of %s: %w", socket.Name(), err)
	}
	return os.NewFile(uintptr(fd), "network namespace of "+socket.Name()), nil
}
