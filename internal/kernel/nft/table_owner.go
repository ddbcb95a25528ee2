package nft

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// ErrOwned says that another process holds a table of ours: another daemon, or somebody who took it
// while no daemon was running.
var ErrOwned = errors.New("owned by another process")

// OwnedError is ErrOwned with who owns what.
type OwnedError struct {
	where string
	table *Table
	Port  uint32 // of the owner's socket
}

func (e *OwnedError) Error() string {
	return fmt.Sprintf("%s: table %s %s: %v (netlink port %d); stop the other bulkheadd, or find who holds it: rules there cannot be changed",
		e.where, e.table.Family, e.table.Name, ErrOwned, e.Port)
}

func (e *OwnedError) Unwrap() error { return ErrOwned }

// TakeOver reads a table and makes it this socket's own, so that nobody else can change it. A table
// that is not there stays so: the first Apply makes it together with its rules. nil says that.
//
// A table belongs to a socket while it is open, and with persist it stays, without an owner, when the
// socket is closed; whoever asks first gets it then. One that was made without persist cannot be
// taken, only replaced.
//
// trusted says that the table is as like has it, if it is there: then it is not read.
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
		st.Table.Foreign = fmt.Sprintf("its flags are %#x, not %#x", st.Flags, flags)
		return st.Table, nil
	case flags&TableOwner != 0 && st.Owner == 0:
		// Before it is read: nobody else can change it from then on.
		b := NewBatch()
		b.NewTable(like, flags)
		if err := s.Commit(b); err != nil {
			return nil, fmt.Errorf("take over: %w", err)
		}
	}
	if trusted {
		if there, err := s.hooksAttached(like); err != nil || there {
			return like, err
		}
	}
	if st, err = s.ReadTable(like); err != nil || st == nil {
		return nil, err
	}
	return st.Checked(flags), nil
}

// Checked marks a table that has not the flags it should have, a dormant one for instance.
func (st *tableState) Checked(flags uint32) *Table {
	if st.Flags != flags {
		st.Table.Foreign = fmt.Sprintf("its flags are %#x, not %#x", st.Flags, flags)
	}
	return st.Table
}

// Retry says whether an error is about the moment and not about the request.
func Retry(err error) bool {
	for _, e := range []error{ErrAgain, unix.ENOBUFS, unix.EINTR, unix.EBUSY, unix.ERESTART, unix.EAGAIN} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// Stale says whether an error can come from a snapshot of the kernel that is no longer true.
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

// hooksAttached says whether the chains of a table that nobody wrote to are still where frames pass: with an interface
// the kernel takes its chains away, and counts that as no transaction.
func (s *Socket) hooksAttached(t *Table) (bool, error) {
	for _, c := range t.Chains {
		if c.Hook == nil || c.Hook.Device == "" {
			continue
		}
		now := &Chain{Name: c.Name}
		found, err := s.readHook(t, now, "table "+t.Name)
		if err != nil || !found || now.Hook == nil || *now.Hook != *c.Hook {
			return false, err
		}
	}
	return true, nil
}

// ApplyTries bounds how often a change is worked out anew because the kernel's state was not what we
// thought, or its answer was lost.
const ApplyTries = 5
