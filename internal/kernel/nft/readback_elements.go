package nft

import (
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
)

// roomTries bounds how often a list is read again that the kernel shuffled meanwhile, a millisecond after
// the first time and twice as long after each: two seconds in all.
const roomTries = 11

// ReadElements reads what a set holds. After many elements came the kernel goes on for a while to give its
// hash table more room. A list that is read meanwhile, in several parts, names some elements twice and
// leaves out at most as many, since each part goes on behind as many as were told before. So a list that
// names none twice is whole, and another one is read again, until the same comes twice. Source:
// nft_rhash_walk in net/netfilter/nft_set_hash.c.
func (s *Socket) ReadElements(t *Table, set *Set, what string) error {
	if FilledAtRuntime(set) {
		return s.readFilled(t, set, what)
	}
	var before []Element
	for try := range roomTries {
		if _, err := s.ListElements(t, set, what); err != nil {
			return err
		}
		if !HasDuplicates(set.Members) || slices.Equal(set.Members, before) {
			return nil
		}
		before = set.Members
		time.Sleep(time.Millisecond << try)
	}
	return fmt.Errorf("%s: read %s: elements of set %s: %w", s.Where, what, set.Name, ErrAgain)
}

// filledTries bounds how often a set is read that packets fill, and that somebody may keep from ever standing still.
const filledTries = 6

// readFilled reads a set whose elements end by themselves. Once a second the kernel takes those out, and a list that
// is read meanwhile leaves out as many others, of which nothing tells. So what comes in several parts is read until a
// list names nothing new, and what any of them named is there.
func (s *Socket) readFilled(t *Table, set *Set, what string) error {
	var all []Element
	for try := range filledTries {
		parts, err := s.ListElements(t, set, what)
		if err != nil {
			return err
		}
		known := len(all)
		again := HasDuplicates(set.Members)
		all = append(all, set.Members...)
		SortElements(all)
		all = slices.Compact(all)
		if parts < 2 || try > 0 && !again && len(all) == known {
			break
		}
		time.Sleep(time.Millisecond << try)
	}
	set.Members = all
	return nil
}

// HasDuplicates says whether a sorted list names an element twice.
func HasDuplicates(list []Element) bool {
	for i := range list[min(1, len(list)):] {
		if list[i] == list[i+1] {
			return true
		}
	}
	return false
}

// What is read of a table at most: of its sets, of its chains, of the rules of one, and of the elements of a
// set. More is none of ours, but of somebody who had the table while it was nobody's, and wants us to choke on
// it. A variable for tests.
const MostParts = 1000

var MostElements = 4 << 20

// crowded says that a table has so much of something that it is none of ours.
func (t *Table) crowded(parts int) bool {
	if parts < MostParts {
		return false
	}
	t.Foreign = "it holds more than ours do"
	return true
}

// ListElements reads a set's elements once, sorted, and says in how many parts they came.
func (s *Socket) ListElements(t *Table, set *Set, what string) (parts int, err error) {
	set.Members = nil
	err = s.Dump(unix.NFT_MSG_GETSETELEM, t.Family, what+": elements of set "+set.Name,
		func(a *Attrs) {
			a.Name(unix.NFTA_SET_ELEM_LIST_TABLE, t.Name)
			a.Name(unix.NFTA_SET_ELEM_LIST_SET, set.Name)
		},
		func(_ Family, at []byte) {
			parts++
			for _, in := range netlink.Attributes(Find(at, unix.NFTA_SET_ELEM_LIST_ELEMENTS)) {
				el := Element{Key: ReadValue(Find(in, unix.NFTA_SET_ELEM_KEY)), End: ReadValue(Find(in, NftaSetElemKeyEnd))}
				if BE32(Find(in, unix.NFTA_SET_ELEM_FLAGS))&elemCatchall != 0 {
					el = Catchall
				}
				if len(set.Members) < MostElements {
					set.Members = append(set.Members, el)
				} else {
					t.Foreign = "set " + set.Name + " holds more than ours do"
				}
			}
		})
	SortElements(set.Members)
	return parts, err
}

func ReadValue(data []byte) string { return string(Find(data, unix.NFTA_DATA_VALUE)) }

// EachExpiring calls f with the key and remaining time of each element of a dynamic set. While packets change the
// set, it may skip or repeat elements.
func (s *Socket) EachExpiring(t *Table, set *Set, f func(key []byte, left time.Duration)) error {
	defer func(was bool) { s.IgnoreInterrupted = was }(s.IgnoreInterrupted)
	s.IgnoreInterrupted = true
	return s.Dump(unix.NFT_MSG_GETSETELEM, t.Family, "elements of set "+set.Name, func(a *Attrs) {
		a.Name(unix.NFTA_SET_ELEM_LIST_TABLE, t.Name)
		a.Name(unix.NFTA_SET_ELEM_LIST_SET, set.Name)
	}, func(_ Family, at []byte) {
		for _, e := range netlink.Attributes(Find(at, unix.NFTA_SET_ELEM_LIST_ELEMENTS)) {
			if key := Find(Find(e, unix.NFTA_SET_ELEM_KEY), unix.NFTA_DATA_VALUE); len(key) == set.Key.Size() {
				f(key, time.Duration(BE64(Find(e, unix.NFTA_SET_ELEM_EXPIRATION)))*time.Millisecond)
			}
		}
	})
}

// HasElement reports whether a set has an element. A missing table or set has none.
func (s *Socket) HasElement(t *Table, set string, e Element) (bool, error) {
	return s.Get(unix.NFT_MSG_GETSETELEM, t.Family, "element of set "+set, func(a *Attrs) {
		a.Name(unix.NFTA_SET_ELEM_LIST_TABLE, t.Name)
		a.Name(unix.NFTA_SET_ELEM_LIST_SET, set)
		a.Nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, func() { EncodeElement(new(Set), a, e, 0) })
	}, func(Family, []byte) {})
}
