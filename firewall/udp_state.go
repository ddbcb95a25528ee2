package firewall

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// addAccepted adds the recorded connections to a list of sockets. Their client ports are unknown and zero.
func (ns *Namespace) addAccepted(sockets *sockdiag.Sockets) error {
	for _, t := range ns.have.Tables {
		for _, s := range ruleset.Families {
			set := t.Set(s.AcceptedSet())
			if set == nil {
				continue
			}
			list, err := ns.remembered(t, set)
			if err != nil && !nft.Stale(err) { // an earlier step of this update may have deleted the set
				return fmt.Errorf("list accepted connections: %w", err)
			}
			for _, e := range list {
				k := ruleset.ReadAccess(set, e)
				sockets.Open = append(sockets.Open, sockdiag.Socket{Local: netip.AddrPortFrom(netip.Addr{}, k.Port), Remote: netip.AddrPortFrom(k.Peer, 0)})
				sockets.Listening[k.Port] = true
			}
		}
	}
	return nil
}

// rightIn is a right's element of a set, which may be there or not.
type rightIn struct {
	table *Table
	set   *Set
	right ruleset.Access
}

// hasElements gives those of one namespace that are there. All are asked for at once.
func hasElements(s *nft.Socket, list []rightIn) ([]rightIn, error) {
	if len(list) == 0 {
		return nil, nil
	}
	first := s.Seq + 1
	s.Seq += uint32(len(list))
	s.Drain()
	buf := nft.Attrs(s.Question[:0])
	for i, m := range list {
		at := len(buf)
		buf = nft.AppendHeader(buf, unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_GETSETELEM, unix.NLM_F_REQUEST|unix.NLM_F_ACK, uint8(m.table.Family))
		buf.Name(unix.NFTA_SET_ELEM_LIST_TABLE, m.table.Name)
		buf.Name(unix.NFTA_SET_ELEM_LIST_SET, m.set.Name)
		buf.Nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, func() { nft.EncodeElement(m.set, &buf, m.right.Element(), 0) })
		binary.NativeEndian.PutUint32(buf[at:], uint32(len(buf)-at))
		binary.NativeEndian.PutUint32(buf[at+8:], first+uint32(i))
	}
	s.Question = buf
	err := s.Send(buf)
	if err != nil {
		return nil, fmt.Errorf("%s: look for elements: %w", s.Where, err)
	}
	var found []rightIn
	var failed error
	left := len(list)
	err = s.Receive(func(m netlink.Message) bool {
		if m.Kind != unix.NLMSG_ERROR || m.Seq < first || m.Seq > s.Seq {
			return true
		}
		of := list[m.Seq-first]
		switch errno, text := m.Errno(); errno {
		case 0:
			found = append(found, of)
		case unix.ENOENT:
		default:
			failed = s.Refusal(fmt.Sprintf("table %s: look for an element of set %s", of.table.Name, of.set.Name), errno, text)
		}
		left--
		return left > 0
	})
	s.Asked = s.Asked && left > 0
	switch {
	case err != nil:
		return nil, err
	case failed != nil:
		return nil, failed
	case left > 0:
		return nil, fmt.Errorf("%s: look for elements: %w", s.Where, nft.ErrAgain)
	}
	return found, nil
}

// What the sets served and clients remember decides over answers, and the recent ones spare a datagram
// its judgement. When rights shrink, what no longer has one is forgotten; when a guard begins to judge,
// it is told what was asked before.

// forgetTries bounds how often what is remembered is read and deleted, before the sets are rebuilt.
const forgetTries = 3

// forget deletes from the tables what may no longer be answered, or may no longer answer, until nothing of it is
// left to be read: a list can lack some, see [nft.Socket.ReadElements].
func (ns *Namespace) forget(tables []*Table, spec Spec, gone ruleset.Revocation) error {
	r := sync.OnceValue(func() *ruleset.Permissions { return ns.rights(spec) })
	judged := clearUDPCache(tables, gone)
	for try := 1; ; try++ {
		changes, err := ns.stale(tables, r, gone)
		if err == nil && try == forgetTries && !ns.features.destroys {
			// Older kernels refuse the whole transaction if one element has expired since it was read.
			changes, err = ns.rebuilt(changes, r())
		}
		if err == nil {
			err = ns.commit(append(changes, judged...))
		}
		switch {
		case err == nil && len(changes) > 0 && try < forgetTries:
			judged = nil
		case !nft.Stale(err) || try == forgetTries:
			return err
		}
	}
}

// clearUDPCache empty the sets of datagrams that were judged a moment ago, by rules that are no longer active.
// Whoever still may puts himself there again.
func clearUDPCache(tables []*Table, gone ruleset.Revocation) (out []Change) {
	if !gone.Affects(identity.UDP) {
		return nil
	}
	for _, t := range tables {
		for _, s := range t.Sets {
			if strings.HasPrefix(s.Name, ruleset.UDPCacheOut) || strings.HasPrefix(s.Name, ruleset.UDPCacheIn) {
				out = append(out, Change{Op: FlushSet, Table: t, Name: s.Name, Set: s})
			}
		}
	}
	return out
}

// stale finds what the tables remember and the rights do not cover.
//
// An element of served stands on the ingress key of the same parts; an echo request, on no key with a port. Where exact
// keys go, it is looked for; where a whole peer goes, all are read. One of clients stands on a key of egress whatever port of ours it has, so that all are read.
func (ns *Namespace) stale(tables []*Table, r func() *ruleset.Permissions, gone ruleset.Revocation) ([]Change, error) {
	var out []Change
	var some [2][]rightIn // by place: of served
	for _, t := range tables {
		for _, s := range t.Sets {
			client, v6 := strings.HasPrefix(s.Name, "clients"), strings.HasSuffix(s.Name, "6")
			switch {
			case !client && !strings.HasPrefix(s.Name, "served"):
				continue
			case client && !gone.All && !slices.ContainsFunc(gone.Egress, func(k ruleset.Access) bool { return k.Includes(identity.UDP) && k.Peer.Is6() == v6 }):
				continue
			case !client && !gone.All && !slices.ContainsFunc(slices.Concat(gone.Egress, gone.Ingress), func(k ruleset.Access) bool { return k.WholePeer() && k.Peer.Is6() == v6 }):
				for _, k := range gone.Ingress {
					if k.Peer.Is6() == v6 {
						some[t.Place] = append(some[t.Place], rightIn{t, s, k})
					}
				}
				continue
			}
			remembered, err := ns.remembered(t, s)
			if err != nil {
				return nil, err
			}
			var stale []Element
			for _, e := range remembered {
				if !r().Covers(s, e) {
					stale = append(stale, e)
				}
			}
			if len(stale) > 0 {
				out = append(out, Change{Op: DeleteElements, Table: t, Name: s.Name, Set: s, Elements: stale})
			}
		}
	}
	for p, list := range some {
		found, err := hasElements(ns.socket(Place(p)), list)
		if err != nil {
			return nil, err
		}
		for _, m := range found {
			if !r().AllowReply(m.right) {
				out = append(out, Change{Op: DeleteElements, Table: m.table, Name: m.set.Name, Set: m.set, Elements: []Element{m.right.Element()}})
			}
		}
	}
	return out, nil
}

// remembered reads what packets put in a dynamic set.
func (ns *Namespace) remembered(t *Table, s *Set) ([]Element, error) {
	got := &Set{Name: s.Name, Key: s.Key, Dynamic: true}
	err := ns.socket(t.Place).ReadElements(t, got, "table "+t.Name)
	return got.Members, err
}

// widens says whether a change takes exact keys from ingress whose peers stay allowed by a right that
// names no port. What those asked was not remembered, and must be from now on to be answered.
func widens(c Change, ingress func() *ruleset.SidePermissions) bool {
	for k := range ruleset.RemovedKeys(c, policy.Ingress) {
		if ingress().AllowsWidely(k) {
			return true
		}
	}
	return false
}

// deniesAsking says whether a change takes rights of egress away that answers may have passed by, so
// that what they answered was not remembered.
func deniesAsking(c Change) bool {
	return c.Op == AddElements && ruleset.IsDenySet(c.Name) && strings.HasPrefix(c.Name, policy.Egress.String())
}

// removesEgress says whether a change takes exact keys of egress away. Segments from such a peer and port
// passed as answers of a server, so that what came in from there was not remembered; it must be, where
// the peer may come in by a right that names no port.
func removesEgress(c Change, ingress func() *ruleset.SidePermissions) bool {
	for k := range ruleset.RemovedKeys(c, policy.Egress) {
		if ingress().Admits(k.Peer) {
			return true
		}
	}
	return false
}

// rememberAsked lets guards remember what is asked by exact keys, before those are taken away, and no
// longer than that.
func rememberAsked(ingress func() *ruleset.SidePermissions, changes []Change) (before, after []Change) {
	for _, c := range changes {
		if !widens(c, ingress) {
			continue
		}
		chain := c.Table.Chain("served" + ruleset.Family{V6: c.Set.Key[0] == IPv6Addr}.Digit())
		if chain == nil || chain.Remembering == nil {
			continue
		}
		flush := Change{Op: FlushChain, Table: c.Table, Name: chain.Name, Chain: chain}
		add := Change{Op: AddRules, Table: c.Table, Name: chain.Name, Chain: chain.Remembering}
		before = append(before, flush, add)
		add.Chain = chain
		after = append(after, flush, add)
	}
	return before, after
}

// seeds are what a set of what may be answered must hold from the first packet on, for every such set
// that comes to be with the changes, or that more rights stand on than before: TCP connections that
// are there, and in a guard what the namespace itself remembers.
func (ns *Namespace) seeds(spec Spec, ingress func() *ruleset.SidePermissions, changes []Change) ([]Change, error) {
	tables, answers := seeded(ingress, changes)
	if len(tables) == 0 {
		return nil, nil
	}
	sockets, err := ns.sockets()
	if err != nil {
		return nil, err
	}
	ns.addTranslated(spec, &sockets)
	if err := ns.addAccepted(&sockets); err != nil {
		return nil, err
	}
	answering := answering(spec, sockets, answers)
	var out []Change
	for _, t := range tables {
		for i, s := range ruleset.Families {
			name := "served" + s.Digit()
			if t.Set(name) == nil { // see Spec.IPv6Later
				continue
			}
			out = append(out, Change{Op: AddElements, Table: t, Name: name, Set: t.Set(name), Elements: answering[i], Timeout: ruleset.ReplyAllowedTime})
			if !ruleset.IsGuardTable(t) {
				continue
			}
			copied, err := ns.copyRequests(t, name)
			if err != nil {
				return nil, err
			}
			out = append(out, copied...)
		}
	}
	return slices.DeleteFunc(out, func(c Change) bool { return len(c.Elements) == 0 }), nil
}

// seeded are the tables with such sets, and which TCP connections they must know.
func seeded(ingress func() *ruleset.SidePermissions, changes []Change) (tables []*Table, answers func(sockdiag.Socket) bool) {
	unasked, all := map[ruleset.Access]bool{}, false
	for _, c := range changes {
		guard := ruleset.IsGuardTable(c.Table)
		needed := guard && (c.Op == AddRules && c.Name == "sender" || deniesAsking(c)) ||
			c.Op == AddChain && c.Name == "in4_wide" || widens(c, ingress) && (guard || c.Table.Chain("in4_wide") != nil)
		all = all || needed
		if (guard || c.Table.Chain("in4_wide") != nil) && removesEgress(c, ingress) {
			needed = true
			for k := range ruleset.RemovedKeys(c, policy.Egress) {
				unasked[k] = true
			}
		}
		if needed && c.Table.Set("served4") != nil && !slices.Contains(tables, c.Table) {
			tables = append(tables, c.Table)
		}
	}
	return tables, func(s sockdiag.Socket) bool {
		return all || unasked[ruleset.Access{Peer: s.Remote.Addr(), Proto: identity.TCP, Port: s.Remote.Port()}]
	}
}

// answering are the keys of those TCP connections that the workload answers by a right that names no
// port, IPv4 and IPv6.
func answering(spec Spec, sockets sockdiag.Sockets, those func(sockdiag.Socket) bool) [2][]Element {
	ingress := ruleset.NewSidePermissions(spec.Sides.Ingress)
	var p [2]ruleset.KeyBuilder
	for _, s := range sockets.Open {
		peer, port := s.Remote.Addr(), s.Local.Port()
		if !those(s) || !sockets.Listening[port] || !ingress.AllowsWidely(ruleset.Access{Peer: peer, Proto: identity.TCP, Port: port}) {
			continue
		}
		i := 0
		if peer.Is6() {
			i = 1
		}
		p[i].Addr(peer)
		p[i].Proto(uint8(identity.TCP))
		p[i].Port(port)
		p[i].Done()
	}
	return [2][]Element{p[0].Keys(false), p[1].Keys(false)}
}
