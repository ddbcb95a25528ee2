package firewall

import (
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// standbySuffix ends the name of a standby copy. It is longer than any interface name, so no guard has such a name.
const standbySuffix = "-unowned-standby-copy"

// standbyName returns an empty table that identifies the copy of t.
func standbyName(t *Table) *Table {
	return &Table{Family: t.Family, Name: t.Name + standbySuffix}
}

// standbyTable returns the copy of t.
func standbyTable(t *Table) *Table {
	out := standbyName(t)
	out.Counters = t.Counters
	out.Sets = t.Sets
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
		if copied := standbyRule(r); copied != nil {
			out.Rules = append(out.Rules, copied)
		}
	}
	return out
}

// standbyRule returns r without its logging. It returns nil if r queues packets for the daemon. The copy does not need such
// a rule, because its other rules accept the same packets.
func standbyRule(r *Rule) *Rule {
	var wire nft.Attrs
	for _, e := range netlink.Attributes(r.Wire) {
		switch string(nft.CText(nft.Find(e, unix.NFTA_EXPR_NAME))) {
		case "queue":
			return nil
		case "log": // omitted
		default:
			wire.Bytes(unix.NFTA_LIST_ELEM|nft.Nested, e)
		}
	}
	if len(wire) == len(r.Wire) {
		return r
	}
	return &Rule{Text: r.Text, Comment: r.Comment, Sets: r.Sets, Wire: wire, ID: nft.Identify(wire, []byte(r.Comment))}
}

// holdsState reports whether a set has elements that affect verdicts and are not part of the ruleset.
func holdsState(s *Set) bool { return nft.FilledAtRuntime(s) && !ruleset.OnlyReports(s) }

// copyElements returns the changes that add the elements of the selected sets in one table to the same sets in
// another. Elements keep their remaining lifetime, rounded up to a second.
func copyElements(s *nft.Socket, from, to *Table, selected func(*Set) bool) (changes []Change, err error) {
	for _, set := range to.Sets {
		if !selected(set) {
			continue
		}
		byLifetime, err := elementsByLifetime(s, from, set)
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return nil, err
		}
		for lifetime, list := range byLifetime {
			changes = append(changes, Change{
				Op:       AddElements,
				Table:    to,
				Name:     set.Name,
				Set:      set,
				Elements: list,
				Timeout:  lifetime,
			})
		}
	}
	return changes, nil
}

func elementsByLifetime(s *nft.Socket, t *Table, set *Set) (map[time.Duration][]Element, error) {
	out := map[time.Duration][]Element{}
	n := uint32(0)
	_, err := s.DumpElements(t, set.Name, "table "+t.Name+": ", func(at []byte) {
		if e := nft.ReadElement(at); len(e.Key) == set.Key.Size() && n < set.Size {
			left := nft.ReadTimeLeft(at).Truncate(time.Second) + time.Second
			out[left] = append(out[left], e)
			n++
		}
	})
	return out, err
}
