package nft

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
)

// resizeTries limits how often a set is read while the kernel resizes it. The pauses double from one millisecond and
// add up to two seconds.
const resizeTries = 11

// ReadElements reads the elements of a set into its Members.
//
// After many insertions the kernel keeps resizing the hash table for a while. A dump that spans several messages may
// then repeat some elements and omit at most as many, because each message resumes by skipping a number of elements. A
// dump without duplicates is therefore complete; otherwise it is repeated until two consecutive dumps are equal.
//
// Source: nft_rhash_walk in net/netfilter/nft_set_hash.c.
func (s *Socket) ReadElements(t *Table, set *Set, label string) error {
	if FilledAtRuntime(set) {
		return s.readExpiring(t, set, label)
	}
	var before []Element
	for try := range resizeTries {
		if _, err := s.ListElements(t, set, label); err != nil {
			return err
		}
		if !HasDuplicates(set.Members) || slices.Equal(set.Members, before) {
			return nil
		}
		before = set.Members
		time.Sleep(time.Millisecond << try)
	}
	return fmt.Errorf("%s: read %s: elements of set %s: %w", s.Where, label, set.Name, ErrAgain)
}

// expiringTries limits how often a dynamic set is read, because an attacker can keep changing it.
const expiringTries = 6

// singleMessage is a size in bytes below which a dump certainly fits in one message (NLMSG_GOODSIZE in
// include/linux/netlink.h). The kernel has then visited all elements in one pass.
const singleMessage = 3 << 10

// readExpiring reads a set whose elements expire. The kernel removes expired elements once a second. If it does so between
// two messages of a dump, the dump silently skips one live element for each removed one, possibly all that remain. A
// dump of several messages is therefore repeated until it yields no new element and the set has not shrunk meanwhile. The
// result is the union of all dumps.
func (s *Socket) readExpiring(t *Table, set *Set, label string) error {
	var all []Element
	stored := 0
	for try := range expiringTries {
		size, err := s.ListElements(t, set, label)
		if err != nil {
			return err
		}
		countBefore := len(all)
		storedBefore := stored
		repeated := HasDuplicates(set.Members)
		all = append(all, set.Members...)
		SortElements(all)
		all = slices.Compact(all)
		if size < singleMessage {
			break
		}
		if stored, err = s.storedElements(t, set, label); err != nil {
			return err
		}
		nothingNew := len(all) == countBefore
		shrank := stored < storedBefore
		if nothingNew && !repeated && !shrank {
			break
		}
		time.Sleep(time.Millisecond<<try - time.Millisecond) // 0, 1, 3, 7, ... ms
	}
	set.Members = all
	return nil
}

// storedElements counts the elements of a set, including expired ones that the kernel has not removed yet. It returns
// zero before Linux 6.16.
func (s *Socket) storedElements(t *Table, set *Set, label string) (n int, err error) {
	selectSet := func(a *Attrs) {
		a.Name(unix.NFTA_SET_TABLE, t.Name)
		a.Name(unix.NFTA_SET_NAME, set.Name)
	}
	_, err = s.Get(unix.NFT_MSG_GETSET, t.Family, label+": set "+set.Name, selectSet, func(_ Family, at []byte) {
		n = int(BE32(Find(at, NftaSetCount)))
	})
	return n, err
}

// HasDuplicates reports whether a sorted list has an element twice.
func HasDuplicates(list []Element) bool {
	for i := range len(list) - 1 {
		if list[i] == list[i+1] {
			return true
		}
	}
	return false
}

// MostParts limits the sets, chains and rules per chain that are read from a table, and MostElements the elements of a
// set. A larger table was filled by another program while it had no owner, possibly to exhaust the daemon's memory.
// MostElements is a variable for tests.
const MostParts = 1000

var MostElements = 4 << 20

// tooLarge reports whether a count has reached MostParts, and if so marks the table as foreign.
func (t *Table) tooLarge(parts int) bool {
	if parts < MostParts {
		return false
	}
	t.Foreign = "it holds more than ours do"
	return true
}

// ListElements reads the elements of a set once, sorts them, and returns the size of the dump in bytes.
func (s *Socket) ListElements(t *Table, set *Set, label string) (size int, err error) {
	set.Members = nil
	size, err = s.DumpElements(t, set.Name, label+": ", func(at []byte) {
		if len(set.Members) < MostElements {
			set.Members = append(set.Members, ReadElement(at))
		} else {
			t.Foreign = "set " + set.Name + " holds more than ours do"
		}
	})
	SortElements(set.Members)
	return size, err
}

// DumpElements calls f with the attributes of each element of a set, and returns the size of the dump in bytes. In
// errors, prefix precedes the description of the set.
func (s *Socket) DumpElements(t *Table, set, prefix string, f func(at []byte)) (size int, err error) {
	selectSet := func(a *Attrs) { a.ElementsOf(t.Name, set) }
	err = s.Dump(unix.NFT_MSG_GETSETELEM, t.Family, prefix+"elements of set "+set, selectSet, func(_ Family, at []byte) {
		size += len(at)
		for _, e := range netlink.Attributes(Find(at, unix.NFTA_SET_ELEM_LIST_ELEMENTS)) {
			f(e)
		}
	})
	return size, err
}

// ReadElement decodes an element from its attributes.
func ReadElement(at []byte) Element {
	if BE32(Find(at, unix.NFTA_SET_ELEM_FLAGS))&elemCatchall != 0 {
		return Catchall
	}
	end := Find(Find(at, nftaSetElemKeyEnd), unix.NFTA_DATA_VALUE)
	if end == nil {
		end = Find(Find(at, unix.NFTA_SET_ELEM_DATA), unix.NFTA_DATA_VALUE)
	}
	return Element{Key: string(ReadKey(at)), End: string(end)}
}

// ReadKey returns the key in the attributes of an element.
func ReadKey(at []byte) []byte { return Find(Find(at, unix.NFTA_SET_ELEM_KEY), unix.NFTA_DATA_VALUE) }

// ReadTimeLeft returns the time until an element expires.
func ReadTimeLeft(at []byte) time.Duration {
	return time.Duration(BE64(Find(at, unix.NFTA_SET_ELEM_EXPIRATION))) * time.Millisecond
}

// EachExpiring calls f with the key and remaining time of each element of a dynamic set. While packets change the
// set, it may skip or repeat elements.
func (s *Socket) EachExpiring(t *Table, set *Set, f func(key []byte, left time.Duration)) error {
	wasIgnoring := s.IgnoreInterrupted
	defer func() { s.IgnoreInterrupted = wasIgnoring }()
	s.IgnoreInterrupted = true
	_, err := s.DumpElements(t, set.Name, "", func(at []byte) {
		if key := ReadKey(at); len(key) == set.Key.Size() {
			f(key, ReadTimeLeft(at))
		}
	})
	return err
}

// QueryElements looks up n elements with a single write. For each index, query appends the attributes that select an
// element and returns the family of its table, or returns zero to skip the index. reply receives the result of each
// lookup, in which errno is zero if the element exists. QueryElements returns an error if any reply is lost.
//
// Source: nf_tables_getsetelem in net/netfilter/nf_tables_api.c.
func (s *Socket) QueryElements(n int, query func(i int, a *Attrs) Family, reply func(i int, errno unix.Errno, text string)) error {
	first := s.Seq + 1
	pending := 0
	s.Seq += uint32(n)
	s.request = s.request[:0]
	for i := range n {
		at := len(s.request)
		s.request = AppendHeader(s.request, unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_GETSETELEM, unix.NLM_F_REQUEST, 0)
		family := query(i, &s.request)
		if family == 0 {
			s.request = s.request[:at]
			continue
		}
		binary.NativeEndian.PutUint32(s.request[at:], uint32(len(s.request)-at))
		binary.NativeEndian.PutUint32(s.request[at+seqOffset:], first+uint32(i))
		s.request[at+HeaderSize] = byte(family)
		pending++
	}
	if pending == 0 {
		return nil
	}
	s.Drain()
	if err := s.Send(s.request); err != nil {
		return fmt.Errorf("%s: look up elements: %w", s.Where, err)
	}
	err := s.Receive(func(m netlink.Message) bool {
		switch i := m.Seq - first; {
		case i >= uint32(n): // the response to another request
		case m.Kind == unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_NEWSETELEM:
			reply(int(i), 0, "")
			pending--
		case m.Kind == unix.NLMSG_ERROR:
			errno, text := m.Errno()
			reply(int(i), cmp.Or(errno, unix.EPROTO), text) // errno 0 would be an acknowledgment, which was not requested
			pending--
		}
		return pending > 0
	})
	s.Asked = s.Asked && pending > 0 // a complete response leaves nothing to read
	if err == nil && pending > 0 {
		err = fmt.Errorf("%s: look up elements: %w", s.Where, ErrAgain)
	}
	return err
}

// HasElement reports whether a set has an element. A missing table or set has none.
func (s *Socket) HasElement(t *Table, set string, e Element) (bool, error) {
	selectElement := func(a *Attrs) { a.Element(t.Name, set, e) }
	return s.Get(unix.NFT_MSG_GETSETELEM, t.Family, "element of set "+set, selectElement, func(Family, []byte) {})
}
