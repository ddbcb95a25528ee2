package firewall

import (
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/netlink"
)

// standbySuffix ends the name of a standby copy. It is longer than any interface name, so no guard has such a name.
const standbySuffix = "-unowned-standby-copy"

// standbyName returns an empty table that identifies the copy of t.
func standbyName(t *Table) *Table { return &Table{Family: t.Family, Name: t.Name + standbySuffix} }

// standbyTable returns the copy of t.
func standbyTable(t *Table) *Table {
	out := standbyName(t)
	out.Counters, out.Sets = t.Counters, t.Sets
	for _, c := range t.Chains {
		out.Chains = append(out.Chains, standbyChain(c))
	}
	return out
}

// standbyChain returns a chain that runs after c and reaches the same verdicts without involving the daemon.
func standbyChain(c *Chain) *Chain {
	out := &Chain{Name: c.Name}
	if c.Hook != nil {
		hook := *c.Hook
		hook.Priority++
		out.Hook = &hook
	}
	for _, r := range c.Rules {
		if r = standbyRule(r); r != nil {
			out.Rules = append(out.Rules, r)
		}
	}
	return out
}

// standbyRule returns r without logging, or nil if r queues packets: the other rules accept those packets too.
func standbyRule(r *Rule) *Rule {
	var wire attrs
	for _, e := range netlink.Attributes(r.wire) {
		switch string(ctext(find(e, unix.NFTA_EXPR_NAME))) {
		case "queue":
			return nil
		case "log":
		default:
			wire.bytes(unix.NFTA_LIST_ELEM|nlaNested, e)
		}
	}
	if len(wire) == len(r.wire) {
		return r
	}
	return &Rule{Text: r.Text, Comment: r.Comment, sets: r.sets, wire: wire, id: identify(wire, []byte(r.Comment))}
}

// holdsState reports whether a set has elements that affect verdicts and are not part of the ruleset. Sets with
// counters only deduplicate log messages.
func holdsState(s *Set) bool { return s.filled() && !s.Counted }

// copyElements returns the changes that add the elements of the selected sets in one table to the same sets in
// another. Elements keep their remaining lifetime, rounded up to a second.
func (s *socket) copyElements(from, to *Table, selected func(*Set) bool) (changes []Change, err error) {
	for _, set := range to.Sets {
		if !selected(set) {
			continue
		}
		byLifetime, err := s.elementsByLifetime(from, set)
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return nil, err
		}
		for lifetime, list := range byLifetime {
			changes = append(changes, Change{Op: AddElements, Table: to, Name: set.Name, Set: set, Elements: list, timeout: lifetime})
		}
	}
	return changes, nil
}

func (s *socket) elementsByLifetime(t *Table, set *Set) (map[time.Duration][]Element, error) {
	out, n := map[time.Duration][]Element{}, uint32(0)
	err := s.dump(unix.NFT_MSG_GETSETELEM, t.Family, "table "+t.Name+": elements of set "+set.Name,
		func(a *attrs) {
			a.name(unix.NFTA_SET_ELEM_LIST_TABLE, t.Name)
			a.name(unix.NFTA_SET_ELEM_LIST_SET, set.Name)
		},
		func(_ Family, at []byte) {
			for _, in := range netlink.Attributes(find(at, unix.NFTA_SET_ELEM_LIST_ELEMENTS)) {
				e := Element{Key: readValue(find(in, unix.NFTA_SET_ELEM_KEY)), End: readValue(find(in, nftaSetElemKeyEnd))}
				if len(e.Key) != set.Key.size() || n == set.Size {
					continue
				}
				left := time.Duration(be64(find(in, unix.NFTA_SET_ELEM_EXPIRATION))) * time.Millisecond
				left = left.Truncate(time.Second) + time.Second
				out[left] = append(out[left], e)
				n++
			}
		})
	return out, err
}
