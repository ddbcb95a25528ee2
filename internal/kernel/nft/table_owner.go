package nft

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// ErrOwned means that another process owns one of Bulkhead's tables: a second daemon, or a program that took it while
// no daemon was running.
var ErrOwned = errors.New("owned by another process")

// OwnedError wraps [ErrOwned] with the table and its owner.
type OwnedError struct {
	where string
	table *Table
	Port  uint32 // netlink port of the owner's socket
}

func (e *OwnedError) Error() string {
	return fmt.Sprintf("%s: table %s %s: %v (netlink port %d); "+
		"stop the other bulkheadd, or find who holds it: rules there cannot be changed",
		e.where, e.table.Family, e.table.Name, ErrOwned, e.Port)
}

func (e *OwnedError) Unwrap() error { return ErrOwned }

// TakeOver reads a table and makes this socket its owner, so that no other socket can change it. It returns nil if the
// table does not exist; the first transaction then creates it.
//
// A table with the persist flag outlives its owner's socket, and the first socket to request it becomes the new owner.
// A table without that flag can only be replaced.
//
// If trusted is set, an existing table is assumed to match the like argument and is not read.
func (s *Socket) TakeOver(like *Table, flags uint32, trusted bool) (*Table, error) {
	st, err := s.ReadHead(like)
	switch {
	case err != nil || st == nil:
		return nil, err
	case st.Owner != 0 && st.Owner != s.Port:
		return nil, &OwnedError{s.Where, like, st.Owner}
	case st.Owner == s.Port && !trusted:
		if err := s.readBody(st, like); err != nil {
			return nil, err
		}
		return st.Checked(flags), nil
	case st.Flags&TablePersist != flags&TablePersist:
		// The table must be replaced. Checked marks it as foreign, so there is no need to read its contents.
		return st.Checked(flags), nil
	case flags&TableOwner != 0 && st.Owner == 0:
		// Take it before reading, so that it cannot change afterward.
		if err := s.CommitChanges(flags, Change{Op: CreateTable, Table: like}); err != nil {
			return nil, fmt.Errorf("take over: %w", err)
		}
	}
	if trusted {
		if present, err := s.hooksAttached(like); err != nil || present {
			return like, err
		}
	}
	if st, err = s.ReadTable(like); err != nil || st == nil {
		return nil, err
	}
	return st.Checked(flags), nil
}

// Checked returns the table. It marks the table as foreign if its flags differ from the given ones, for example because
// another program made it dormant.
func (st *tableState) Checked(flags uint32) *Table {
	if st.Flags != flags {
		st.Table.Foreign = fmt.Sprintf("its flags are %#x, not %#x", st.Flags, flags)
	}
	return st.Table
}

// Retry reports whether an error is transient.
func Retry(err error) bool {
	for _, e := range []error{ErrAgain, unix.ENOBUFS, unix.EINTR, unix.EBUSY, unix.ERESTART, unix.EAGAIN} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// Stale reports whether an error may result from an outdated copy of the kernel's state.
func Stale(err error) bool { return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EEXIST) }

// Lost reports whether another program deleted a table that was created with these flags, for example with
// "nft flush ruleset". That can happen only to tables without an owner.
func (s *Socket) Lost(t *Table, flags uint32) bool {
	if flags&TableOwner != 0 {
		return false
	}
	st, err := s.ReadHead(t)
	return err == nil && st == nil
}

// hooksAttached reports whether the chains of a table are still attached to their devices. When an interface is
// deleted, the kernel detaches its chains without a transaction.
func (s *Socket) hooksAttached(t *Table) (bool, error) {
	for _, c := range t.Chains {
		if c.Hook == nil || c.Hook.Device == "" {
			continue
		}
		current := &Chain{Name: c.Name}
		found, err := s.readHook(t, current, "table "+t.Name)
		if err != nil || !found || !sameHook(current.Hook, c.Hook) {
			return false, err
		}
	}
	return true, nil
}

// ApplyTries limits how often a change is recomputed because the kernel's state was unexpected or its response was
// lost.
const ApplyTries = 5
