package firewall

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// standby keeps policy enforced on kernels that delete an owned table when its socket is closed, which happens
// when the daemon and the holder are down at the same time.
//
// Each table in the namespace of an enforcing workload gets a copy without an owner. The copy runs right after the
// original, so it sees only accepted packets and builds the same reply state. When the original disappears, the copy
// is already filtering.
//
// Root in the container can change the copy. That cannot loosen policy while the original exists, and it must not
// block updates either: copies have their own transactions, and their errors are only warnings.
//
// A standby is protected by the mutex of its Namespace. A nil standby does nothing.
type standby struct {
	sock     *nft.Socket
	features *features
	drain    func([]Change) (resume func()) // see [Namespace.drainQueue]
	state    standbyState
	err      error // the error of the last sync
}

type standbyState uint8

const (
	standbyUnknown standbyState = iota // the next sync reads the kernel
	standbyAbsent
	standbyCurrent // the copies match the originals and receive every change
)

// prepare creates the copies if the next ruleset enforces policy and there are none yet. They are created from the active
// rules, before the change, so that they record every request whose reply the next rules must allow.
func (s *standby) prepare(active, next *Ruleset) {
	if s != nil && s.state == standbyAbsent && ruleset.SpecOf(next).Enforces() {
		s.moveTo(standbyCurrent, active.Tables)
	}
}

// sync creates, repairs or deletes the copies of the active rules.
func (s *standby) sync(active *Ruleset) {
	if s == nil {
		return
	}
	if ruleset.SpecOf(active).Enforces() {
		s.moveTo(standbyCurrent, active.Tables)
	} else {
		s.moveTo(standbyAbsent, nil)
	}
}

// invalidate makes the next sync read the kernel.
func (s *standby) invalidate() {
	if s != nil {
		s.state = standbyUnknown
	}
}

// remove deletes the copies.
func (s *standby) remove() error {
	if s == nil {
		return nil
	}
	s.moveTo(standbyAbsent, nil)
	return s.err
}

// moveTo reconciles the copies with the originals unless they are already in the given state.
func (s *standby) moveTo(state standbyState, originals []*Table) {
	for try := 0; s.state != state && try < nft.ApplyTries; try++ {
		s.state = standbyUnknown
		s.err = s.reconcile(originals)
		if s.err == nil {
			s.state = state
		}
	}
}

// reconcile leaves exactly the copies of the given tables in the namespace.
func (s *standby) reconcile(originals []*Table) error {
	obsolete, err := s.list()
	if err != nil {
		return err
	}
	for _, t := range originals {
		if t.Place == InWorkload {
			want := standbyTable(t)
			obsolete = slices.DeleteFunc(obsolete, want.SameAs)
			err = errors.Join(err, s.reconcileTable(t, want))
		}
	}
	return errors.Join(err, s.commitDrained(Diff(&Ruleset{Tables: obsolete}, &Ruleset{})))
}

func (s *standby) list() (tables []*Table, err error) {
	err = s.sock.EachTable(0, func(f Family, name string, _ uint32) {
		if strings.HasPrefix(name, TableName) && strings.HasSuffix(name, standbySuffix) && len(tables) < nft.MostParts {
			tables = append(tables, &Table{Family: f, Name: name})
		}
	})
	return tables, err
}

// reconcileTable brings one copy up to date, including the elements that packets and DNS responses added.
func (s *standby) reconcileTable(original, want *Table) error {
	have := &Ruleset{}
	st, err := s.sock.ReadTable(want)
	if err != nil {
		return err
	}
	if st != nil {
		have.Tables = []*Table{st.Checked(0)}
	}
	changes := Diff(have, &Ruleset{Tables: []*Table{want}})
	for _, set := range want.Sets {
		if nft.FilledAtRuntime(set) && !set.Dynamic {
			changes = append(changes, Change{Op: FlushSet, Table: want, Name: set.Name, Set: set})
		}
	}
	// The second pass adds the requests that were sent between reading the state and activating the rules.
	for range 2 {
		state, err := copyElements(s.sock, original, want, holdsState)
		if err != nil {
			return err
		}
		err = s.commitDrained(slices.Concat(changes, state))
		full := errors.Is(err, unix.ENFILE)
		if full && len(changes) > 0 {
			// The copy is full of elements that the original lacks. Delete it, so that it is created again.
			return errors.Join(err, s.commitDrained([]Change{{Op: DeleteTable, Table: want}}))
		}
		if err != nil && !full {
			return err
		}
		if len(changes) == 0 {
			break
		}
		changes = nil
	}
	return nil
}

// mirror repeats changes that were just made to the originals.
func (s *standby) mirror(changes []Change) {
	if s == nil || s.state != standbyCurrent {
		return
	}
	var copies []Change
	for _, c := range changes {
		if c.Table.Place != InWorkload || c.Table.Stray {
			continue
		}
		c.Table = standbyName(c.Table)
		if c.Op == AddChain || c.Op == AddRules {
			c.Chain = standbyChain(c.Chain)
		}
		copies = append(copies, c)
	}
	if err := s.commit(copies); err != nil {
		s.invalidate()
	}
}

// inherit returns the changes that copy reply state from the standby copies to the originals that the given list creates.
// The container may have modified that state, but Apply then removes every element that policy does not permit.
func (s *standby) inherit(changes []Change) (state []Change) {
	if s == nil || s.state != standbyUnknown {
		return nil
	}
	isReplyState := func(set *Set) bool { return set.Dynamic && holdsState(set) }
	for _, c := range changes {
		if c.Op == CreateTable && s.covers(c.Table) {
			// Ignore errors: losing the state drops some replies, but must not prevent the rules from being restored.
			copied, _ := copyElements(s.sock, standbyName(c.Table), c.Table, isReplyState)
			state = append(state, copied...)
		}
	}
	return state
}

// covers reports whether a table has a copy that filters packets.
func (s *standby) covers(t *Table) bool { return s.copyOf(t) != nil }

// copyOf reads the copy of a table. It returns nil if there is none that filters packets.
func (s *standby) copyOf(t *Table) *Table {
	if s == nil || t.Place != InWorkload {
		return nil
	}
	st, err := s.sock.ReadTable(standbyName(t))
	if err != nil || st == nil || st.Flags != 0 {
		return nil
	}
	filters := func(c *Chain) bool { return c.Hook != nil && len(c.Rules) > 0 }
	if !slices.ContainsFunc(st.Table.Chains, filters) {
		return nil
	}
	return st.Table
}

func (s *standby) commit(changes []Change) error {
	return s.sock.CommitSplit(s.features.batch(), InWorkload, 0, changes)
}

// commitDrained commits changes of the copies alone. Their hooks take the queued DNS responses along, like any other.
func (s *standby) commitDrained(changes []Change) error {
	resume := s.drain(changes)
	defer resume()
	return s.commit(changes)
}

func (s *standby) warnings() []string {
	if s == nil || s.err == nil {
		return nil
	}
	const format = "the standby copy of its rules is out of date, so do not stop bulkheadd and the holder together: %v"
	return []string{fmt.Sprintf(format, s.err)}
}

// syncStandby updates the standby copies unless the state of the originals is unknown.
func (ns *Namespace) syncStandby() {
	if ns.applied != nil && !ns.dirty {
		ns.standby.sync(ns.have)
	}
}
