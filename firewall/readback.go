package firewall

import (
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/netlink"
)

// tableState is a table as the kernel has it, with who owns it.
type tableState struct {
	table *Table
	flags uint32
	owner uint32 // port of the owning socket, 0 for none
}

// generation is the number of the namespace's latest transaction. Source: nf_tables_getgen in
// net/netfilter/nf_tables_api.c.
func (s *socket) generation() (n uint32, err error) {
	_, err = s.get(unix.NFT_MSG_GETGEN, 0, "generation", nil, func(_ Family, at []byte) { n = be32(find(at, unix.NFTA_GEN_ID)) })
	return n, err
}

// readHead reads flags and owner of a table; nil where there is none.
func (s *socket) readHead(like *Table) (*tableState, error) {
	st := &tableState{table: &Table{Place: like.Place, Family: like.Family, Name: like.Name}}
	found, err := s.get(unix.NFT_MSG_GETTABLE, like.Family, fmt.Sprintf("table %s %s", like.Family, like.Name),
		func(a *attrs) { a.name(unix.NFTA_TABLE_NAME, like.Name) },
		func(_ Family, at []byte) {
			st.flags = be32(find(at, unix.NFTA_TABLE_FLAGS))
			st.owner = be32(find(at, nftaTableOwner))
		})
	if err != nil || !found {
		return nil, err
	}
	return st, nil
}

// readTable reads a table of ours with all that is in it, except what packets put there. It returns
// nil where there is no such table.
func (s *socket) readTable(like *Table) (*tableState, error) {
	st, err := s.readHead(like)
	if err != nil || st == nil {
		return nil, err
	}
	return st, s.readBody(st, like)
}

// readBody reads what is in a table whose head was read.
func (s *socket) readBody(st *tableState, like *Table) error {
	t := st.table
	what := fmt.Sprintf("table %s %s", t.Family, t.Name)
	s.ignoreInterrupted = st.owner == s.port || t.Place == AtNode // other guards change all the time
	defer func() { s.ignoreInterrupted = false }()
	steps := []func(*Table, string) error{s.readCounters, s.readSets, s.readChains, s.readRules}
	if t.Place == AtNode && len(like.Chains) > 0 {
		steps = append(steps[:2], s.readRules, func(t *Table, what string) error { return s.readChainsOf(t, like, what) })
	}
	for _, read := range steps {
		if err := read(t, what); err != nil {
			return err
		}
	}
	t.sort()
	return nil
}

func (s *socket) readCounters(t *Table, what string) error {
	return s.dump(unix.NFT_MSG_GETOBJ, t.Family, what+": counters", func(a *attrs) { a.name(unix.NFTA_OBJ_TABLE, t.Name) },
		func(f Family, at []byte) {
			if f != t.Family || string(ctext(find(at, unix.NFTA_OBJ_TABLE))) != t.Name || t.crowded(len(t.Counters)) {
				return
			}
			if be32(find(at, unix.NFTA_OBJ_TYPE)) != unix.NFT_OBJECT_COUNTER {
				t.foreign = "it holds an object that is not ours"
			}
			t.Counters = append(t.Counters, cstring(find(at, unix.NFTA_OBJ_NAME)))
		})
}

func (s *socket) readSets(t *Table, what string) error {
	err := s.dump(unix.NFT_MSG_GETSET, t.Family, what+": sets", func(a *attrs) { a.name(unix.NFTA_SET_TABLE, t.Name) },
		func(f Family, at []byte) {
			if f != t.Family || string(ctext(find(at, unix.NFTA_SET_TABLE))) != t.Name || t.crowded(len(t.Sets)) {
				return
			}
			set, ok := readSet(at)
			if !ok {
				t.foreign = "set " + set.Name + " is not ours"
			}
			t.Sets = append(t.Sets, set)
		})
	if err != nil || t.foreign != "" {
		return err
	}
	for _, set := range t.Sets {
		if set.filled() {
			continue
		}
		if err := s.readElements(t, set, what); err != nil {
			return err
		}
	}
	return nil
}

// readSet reads a set's definition; ok is false where we never make such a set.
func readSet(at []byte) (set *Set, ok bool) {
	flags := be32(find(at, unix.NFTA_SET_FLAGS))
	set = &Set{
		Name:     cstring(find(at, unix.NFTA_SET_NAME)),
		Key:      keyOfNumber(be32(find(at, unix.NFTA_SET_KEY_TYPE))),
		Interval: flags&unix.NFT_SET_INTERVAL != 0,
		Dynamic:  flags&setEval != 0,
		Size:     be32(find(find(at, unix.NFTA_SET_DESC), unix.NFTA_SET_DESC_SIZE)),
		Timeout:  time.Duration(be64(find(at, unix.NFTA_SET_TIMEOUT))) * time.Millisecond,
		Comment:  string(readComment(find(at, unix.NFTA_SET_USERDATA), udataSetComment)),
	}
	if e := find(at, nftaSetExpr); e != nil {
		set.Counted = cstring(find(e, unix.NFTA_EXPR_NAME)) == "counter"
		ok = set.Counted
	} else {
		ok = find(at, nftaSetExprs) == nil
	}
	return set, ok && flags == set.flags() && int(be32(find(at, unix.NFTA_SET_KEY_LEN))) == set.Key.size()
}

// readComment finds a comment in user data: type, length and text of each.
func readComment(data []byte, kind byte) []byte {
	for len(data) >= 2 && len(data) >= 2+int(data[1]) {
		if data[0] == kind {
			return ctext(data[2 : 2+int(data[1])])
		}
		data = data[2+int(data[1]):]
	}
	return nil
}

// roomTries bounds how often a list is read again that the kernel shuffled meanwhile, a millisecond after
// the first time and twice as long after each: two seconds in all.
const roomTries = 11

// readElements reads what a set holds. After many elements came the kernel goes on for a while to give its
// hash table more room. A list that is read meanwhile, in several parts, names some elements twice and
// leaves out at most as many, since each part goes on behind as many as were told before. So a list that
// names none twice is whole, and another one is read again, until the same comes twice. Source:
// nft_rhash_walk in net/netfilter/nft_set_hash.c.
func (s *socket) readElements(t *Table, set *Set, what string) error {
	if set.filled() {
		return s.readFilled(t, set, what)
	}
	var before []Element
	for try := range roomTries {
		if _, err := s.listElements(t, set, what); err != nil {
			return err
		}
		if !hasDuplicates(set.elements) || slices.Equal(set.elements, before) {
			return nil
		}
		before = set.elements
		time.Sleep(time.Millisecond << try)
	}
	return fmt.Errorf("%s: read %s: elements of set %s: %w", s.where, what, set.Name, errAgain)
}

// filledTries bounds how often a set is read that packets fill, and that somebody may keep from ever standing still.
const filledTries = 6

// readFilled reads a set whose elements end by themselves. Once a second the kernel takes those out, and a list that
// is read meanwhile leaves out as many others, of which nothing tells. So what comes in several parts is read until a
// list names nothing new, and what any of them named is there.
func (s *socket) readFilled(t *Table, set *Set, what string) error {
	var all []Element
	for try := range filledTries {
		parts, err := s.listElements(t, set, what)
		if err != nil {
			return err
		}
		known := len(all)
		again := hasDuplicates(set.elements)
		all = append(all, set.elements...)
		sortElements(all)
		all = slices.Compact(all)
		if parts < 2 || try > 0 && !again && len(all) == known {
			break
		}
		time.Sleep(time.Millisecond << try)
	}
	set.elements = all
	return nil
}

// hasDuplicates says whether a sorted list names an element twice.
func hasDuplicates(list []Element) bool {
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
const mostParts = 1000

var mostElements = 4 << 20

// crowded says that a table has so much of something that it is none of ours.
func (t *Table) crowded(parts int) bool {
	if parts < mostParts {
		return false
	}
	t.foreign = "it holds more than ours do"
	return true
}

// listElements reads a set's elements once, sorted, and says in how many parts they came.
func (s *socket) listElements(t *Table, set *Set, what string) (parts int, err error) {
	set.elements = nil
	err = s.dump(unix.NFT_MSG_GETSETELEM, t.Family, what+": elements of set "+set.Name,
		func(a *attrs) {
			a.name(unix.NFTA_SET_ELEM_LIST_TABLE, t.Name)
			a.name(unix.NFTA_SET_ELEM_LIST_SET, set.Name)
		},
		func(_ Family, at []byte) {
			parts++
			for _, in := range netlink.Attributes(find(at, unix.NFTA_SET_ELEM_LIST_ELEMENTS)) {
				el := Element{Key: readValue(find(in, unix.NFTA_SET_ELEM_KEY)), End: readValue(find(in, nftaSetElemKeyEnd))}
				if be32(find(in, unix.NFTA_SET_ELEM_FLAGS))&elemCatchall != 0 {
					el = catchall
				}
				if len(set.elements) < mostElements {
					set.elements = append(set.elements, el)
				} else {
					t.foreign = "set " + set.Name + " holds more than ours do"
				}
			}
		})
	sortElements(set.elements)
	return parts, err
}

func readValue(data []byte) string { return string(find(data, unix.NFTA_DATA_VALUE)) }

func (s *socket) readChains(t *Table, what string) error {
	return s.dump(unix.NFT_MSG_GETCHAIN, t.Family, what+": chains", func(a *attrs) { a.name(unix.NFTA_CHAIN_TABLE, t.Name) },
		func(f Family, at []byte) {
			if f == t.Family && string(ctext(find(at, unix.NFTA_CHAIN_TABLE))) == t.Name && !t.crowded(len(t.Chains)) {
				t.Chains = append(t.Chains, t.readChain(at))
			}
		})
}

// readChainsOf asks for those chains of a table that have rules, which were read before, and those that
// like has, one by one: listing them, the kernel goes through the chains of every table that there is,
// and on a node each workload has one. An empty chain of somebody else's is not seen.
func (s *socket) readChainsOf(t, like *Table, what string) error {
	for _, c := range like.Chains {
		if t.chain(c.Name) == nil {
			t.Chains = append(t.Chains, &Chain{Name: c.Name})
		}
	}
	there := t.Chains[:0]
	for _, c := range t.Chains {
		found, err := s.readHook(t, c, what)
		if err != nil {
			return err
		}
		if found {
			there = append(there, c)
		}
	}
	t.Chains = there
	return nil
}

// readHook asks where a chain hangs, of which the name is known; found is false where there is none.
func (s *socket) readHook(t *Table, c *Chain, what string) (found bool, err error) {
	return s.get(unix.NFT_MSG_GETCHAIN, t.Family, what+": chain "+c.Name, func(a *attrs) {
		a.name(unix.NFTA_CHAIN_TABLE, t.Name)
		a.name(unix.NFTA_CHAIN_NAME, c.Name)
	}, func(_ Family, at []byte) { c.Hook = t.readChain(at).Hook })
}

// readChain reads a chain without its rules.
func (t *Table) readChain(at []byte) *Chain {
	c := &Chain{Name: cstring(find(at, unix.NFTA_CHAIN_NAME))}
	if h := find(at, unix.NFTA_CHAIN_HOOK); h != nil {
		c.Hook = readHook(h)
		c.Hook.Drop = be32(find(at, unix.NFTA_CHAIN_POLICY)) == 0
		if string(ctext(find(at, unix.NFTA_CHAIN_TYPE))) != "filter" {
			t.foreign = "chain " + c.Name + " is not ours"
		}
	}
	return c
}

// readHook reads where a base chain hangs. More than one device is never ours; neither is none, which
// a chain has whose device is gone.
func readHook(at []byte) *Hook {
	h := &Hook{Number: be32(find(at, unix.NFTA_HOOK_HOOKNUM)), Priority: int32(be32(find(at, unix.NFTA_HOOK_PRIORITY)))}
	const nftaHookDevs = 4
	devices := 0
	for _, dev := range netlink.Attributes(find(at, nftaHookDevs)) {
		devices++
		h.Device = cstring(dev)
	}
	if devices > 1 {
		h.Device = ""
	}
	if dev := find(at, unix.NFTA_HOOK_DEV); dev != nil && devices == 0 {
		h.Device = cstring(dev)
	}
	return h
}

func (s *socket) readRules(t *Table, what string) error {
	return s.dump(unix.NFT_MSG_GETRULE, t.Family, what+": rules", func(a *attrs) { a.name(unix.NFTA_RULE_TABLE, t.Name) },
		func(f Family, at []byte) {
			if f != t.Family || string(ctext(find(at, unix.NFTA_RULE_TABLE))) != t.Name {
				return
			}
			name := ctext(find(at, unix.NFTA_RULE_CHAIN))
			c := t.chain(string(name))
			if c == nil && t.crowded(len(t.Chains)) || c != nil && t.crowded(len(c.Rules)) {
				return
			}
			if c == nil { // the chains come later, or this one came since
				c = &Chain{Name: string(name)}
				t.Chains = append(t.Chains, c)
			}
			comment := readComment(find(at, unix.NFTA_RULE_USERDATA), udataRuleComment)
			id := identify(find(at, unix.NFTA_RULE_EXPRESSIONS), comment)
			r := rules.find(id)
			if r == nil {
				r = &Rule{id: id}
			}
			c.Rules = append(c.Rules, r)
		})
}
