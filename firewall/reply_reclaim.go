package firewall

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
)

// ReclaimReplies makes room in reply sets that overflowed, by removing the clients that have no open TCP connection.
// While a set is full, a fallback set allows replies by port alone. If the remaining clients fit into the reply set, that
// fallback ends a minute later.
//
// The rules cannot remove a client themselves when they see a FIN, because one element represents all of its connections
// to a port. ReclaimReplies relies on the list of sockets instead, so it does nothing for a workload that may have
// connections without a socket in its namespace.
func (ns *Namespace) ReclaimReplies() error {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if err := ns.ready(); err != nil {
		return err
	}
	if ns.applied == nil || ns.dirty || !ruleset.SocketsComplete(ruleset.SpecOf(ns.applied)) {
		return nil
	}
	for _, t := range ns.have.Tables {
		for _, s := range ruleset.Families {
			if t.Set(s.ServedPorts()) == nil {
				continue
			}
			err := ns.reclaimPorts(t, s)
			// If packets changed the set meanwhile, the fallback stays until the next call.
			transient := errors.Is(err, unix.ENFILE) || nft.Stale(err) || nft.Retry(err)
			if err != nil && !transient {
				return fmt.Errorf("reclaim reply set: %w", err)
			}
		}
	}
	return nil
}

// reclaimPorts rebuilds the reply set's elements for overflowed ports from the open sockets. The per-port fallback
// elements let all responses pass during the rebuild, and afterward if a step fails.
func (ns *Namespace) reclaimPorts(t *Table, s ruleset.Family) error {
	served := t.Set("served" + s.Digit())
	fallback := t.Set(s.ServedPorts())
	ports, _, err := ns.established(t, fallback)
	if err != nil || len(ports) == 0 {
		return err
	}
	sockets, err := ns.sockets()
	if err != nil {
		return err
	}
	ports = slices.DeleteFunc(ports, func(e Element) bool {
		port := binary.BigEndian.Uint16([]byte(e.Key[4:])) // after the protocol
		return !sockets.Listening[port]
	})
	open := connectedTo(s, ports, sockets)
	maxElements := int(served.Size) * 3 / 4 // leaves room for new clients
	if len(ports) == 0 || len(open) > maxElements {
		return nil
	}
	clients, total, err := ns.established(t, served)
	if err != nil {
		return err
	}
	var closed []Element
	for _, e := range clients {
		if hasElement(ports, portOf(e)) && !hasElement(open, e) {
			closed = append(closed, e)
		}
	}
	if len(closed) > 0 {
		err = ns.commit([]Change{{Op: DeleteElements, Table: t, Name: served.Name, Set: served, Elements: closed}})
	}
	if err != nil || total-len(closed) > maxElements {
		return err
	}
	// A client may have reconnected just before its element was removed.
	if sockets, err = ns.sockets(); err != nil {
		return err
	}
	open = connectedTo(s, ports, sockets)
	return ns.commit([]Change{
		{Op: AddElements, Table: t, Name: served.Name, Set: served, Elements: open, Timeout: ruleset.ReplyAllowedTime},
		{Op: DeleteElements, Table: t, Name: fallback.Name, Set: fallback, Elements: ports},
		// The fallback stays a little longer, for handshakes in progress.
		{Op: AddElements, Table: t, Name: fallback.Name, Set: fallback, Elements: ports, Timeout: ruleset.SynTime},
	})
}

// established returns the sorted TCP elements of a reply set or its port fallback whose remaining timeout exceeds that
// of a handshake. total counts all elements of the set.
func (ns *Namespace) established(t *Table, s *Set) (list []Element, total int, err error) {
	err = ns.socket(t.Place).EachExpiring(t, s, func(key []byte, left time.Duration) {
		total++
		protocol := identity.Protocol(key[len(key)-ruleset.PortKeySize])
		if left > ruleset.SynTime && protocol == identity.TCP {
			list = append(list, Element{Key: string(key)})
		}
	})
	nft.SortElements(list)
	return slices.Compact(list), total, err
}

// connectedTo returns the sorted elements of the served set for the open connections to the given ports.
func connectedTo(s ruleset.Family, ports []Element, sockets sockdiag.Sockets) (list []Element) {
	for _, c := range sockets.Open {
		peer := c.Remote.Addr()
		e := ruleset.Access{Peer: peer, Proto: identity.TCP, Port: c.Local.Port()}.Element()
		if peer.Is6() == s.V6 && hasElement(ports, portOf(e)) {
			list = append(list, e)
		}
	}
	nft.SortElements(list)
	return slices.Compact(list)
}

func hasElement(sorted []Element, e Element) bool {
	_, found := slices.BinarySearchFunc(sorted, e, Element.Compare)
	return found
}
