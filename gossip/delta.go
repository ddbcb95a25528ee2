package gossip

import (
	"bytes"
	"crypto/ed25519"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Delta is a broadcast with the changes of a node state from version From to the version of its head. An entry without
// a value is a deletion.
type Delta struct {
	_       struct{} `cbor:",toarray"`
	Head    Head
	From    uint64
	Entries []Entry
}

// Contents has some buckets of a node state at the version of its head. It is sent on request.
type Contents struct {
	_       struct{} `cbor:",toarray"`
	Head    Head
	Buckets uint16 // bit i is set if Entries contains all of bucket i
	Entries []Entry
}

// delta returns a Delta with the latest change, and with as many earlier changes as fit into limit bytes. It goes back no
// further than the time since. It returns nil if not even the latest change fits.
func (ns *NodeState) delta(limit int, since time.Time) *Delta {
	d := &Delta{Head: ns.head, From: ns.head.Version.Seq}
	size := headSize + len(ns.head.Owner)
	seen := map[string]bool{}
	for i := len(ns.recent) - 1; i >= 0; i-- {
		c := ns.recent[i]
		if c.seq != ns.head.Version.Seq && c.at.Before(since) {
			break
		}
		if !seen[c.key] {
			value, _ := ns.Get(c.key)
			size += len(c.key) + len(value) + entryOverhead
			if size > limit {
				break
			}
			seen[c.key] = true
			d.Entries = append(d.Entries, Entry{Key: c.key, Value: value})
		}
		// Lower From only when all changes with this sequence number are included.
		if i == 0 || ns.recent[i-1].seq != c.seq {
			d.From = c.seq - 1
		}
	}
	// The delta may also have some entries of an earlier sequence number. They are harmless, because their values are
	// current.
	if d.From == ns.head.Version.Seq { // not even the latest change fits
		return nil
	}
	return d
}

// Upper limits of the encoding overhead.
const (
	headSize      = 160
	entryOverhead = 8
)

// contents returns the selected buckets.
func (ns *NodeState) contents(want bucketSet) *Contents {
	c := &Contents{Head: ns.head, Buckets: uint16(want)}
	for i, list := range ns.entries {
		if want.has(i) {
			c.Entries = append(c.Entries, list...)
		}
	}
	return c
}

// apply updates the copy of another node's state to the version of a delta. It returns [ErrStale], [ErrGap], or
// [ErrForged] if the signature is invalid or does not cover the entries. On error the state is unchanged.
func (ns *NodeState) apply(d *Delta, key ed25519.PublicKey) ([]Entry, error) {
	have := ns.head.Version
	to := d.Head.Version
	switch {
	case !have.Before(to):
		return nil, ErrStale
	case have.Epoch != to.Epoch || have.Seq < d.From:
		return nil, ErrGap
	}
	if err := d.Head.verify(key); err != nil {
		return nil, err
	}
	touched := touchedBy(d.Entries)
	next := ns.copyFor(touched)
	for _, e := range d.Entries {
		next.put(e.Key, e.Value)
	}
	return ns.commit(next, &d.Head, touched, ErrForged)
}

// replace is like apply for contents. It replaces the included buckets; the others must already be current.
func (ns *NodeState) replace(c *Contents, key ed25519.PublicKey) ([]Entry, error) {
	if !ns.head.Version.Before(c.Head.Version) {
		return nil, ErrStale
	}
	if err := c.Head.verify(key); err != nil {
		return nil, err
	}
	replaced := bucketSet(c.Buckets)
	next := ns.copyFor(0) // no bucket needs a copy, because the replaced ones start empty
	for i := range next.entries {
		if replaced.has(i) {
			next.head.Count -= uint32(len(next.entries[i]))
			next.bytes -= sizeOf(next.entries[i])
			next.entries[i] = nil
		}
	}
	for _, e := range c.Entries {
		if !replaced.has(bucketOf(e.Key)) || e.Value == nil {
			return nil, fmt.Errorf("%s of node %q: entry %q does not belong to the buckets sent: %w",
				c.Head.Kind, c.Head.Owner, e.Key, ErrForged)
		}
		next.put(e.Key, e.Value)
	}
	// A result that does not match the signed head proves forgery only if all buckets were replaced. Otherwise the owner may
	// have changed one of the other buckets since this node made its request.
	mismatch := ErrGap
	if replaced == allBuckets {
		mismatch = ErrForged
	}
	return ns.commit(next, &c.Head, replaced, mismatch)
}

func touchedBy(entries []Entry) (s bucketSet) {
	for _, e := range entries {
		s.addKey(e.Key)
	}
	return s
}

// copyFor returns a copy that shares all buckets except those in write.
func (ns *NodeState) copyFor(write bucketSet) *NodeState {
	next := &NodeState{head: ns.head, entries: ns.entries, hashes: ns.hashes, bytes: ns.bytes}
	for i := range next.entries {
		if write.has(i) {
			next.entries[i] = slices.Clone(next.entries[i])
		}
	}
	return next
}

// commit replaces the state with next and returns the changed entries. If next does not match head, it returns an error
// that wraps mismatch.
func (ns *NodeState) commit(next *NodeState, head *Head, touched bucketSet, mismatch error) ([]Entry, error) {
	next.rehash(touched)
	if next.head.Root != head.Root || next.head.Count != head.Count {
		return nil, fmt.Errorf("%s of node %q at %d/%d: entries are not those that the node signed: %w",
			head.Kind, head.Owner, head.Version.Epoch, head.Version.Seq, mismatch)
	}
	var changed []Entry
	for i := range next.entries {
		if touched.has(i) {
			changed = append(changed, differences(ns.entries[i], next.entries[i])...)
			next.entries[i] = slices.Clone(next.entries[i]) // releases the spare capacity
		}
	}
	next.head = *head
	*ns = *next
	return changed, nil
}

// differences returns the changes that turn one sorted list into another.
func differences(before, after []Entry) []Entry {
	var out []Entry
	for len(before) > 0 || len(after) > 0 {
		switch c := compareFirst(before, after); {
		case c < 0:
			out = append(out, Entry{Key: before[0].Key})
			before = before[1:]
		case c > 0:
			out = append(out, after[0])
			after = after[1:]
		default:
			if !bytes.Equal(before[0].Value, after[0].Value) {
				out = append(out, after[0])
			}
			before = before[1:]
			after = after[1:]
		}
	}
	return out
}

// compareFirst compares the first keys of two lists. An empty list sorts last.
func compareFirst(x, y []Entry) int {
	switch {
	case len(x) == 0:
		return 1
	case len(y) == 0:
		return -1
	}
	return strings.Compare(x[0].Key, y[0].Key)
}
