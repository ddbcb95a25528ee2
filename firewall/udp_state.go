package firewall

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// What the sets served and clients remember decides over answers, and the recent ones spare a datagram
// its judgement. When rights shrink, what no longer has one is forgotten; when a guard begins to judge,
// it is told what was asked before.

// forgetTries bounds how often what is remembered is read and deleted, before the sets are rebuilt.
const forgetTries = 3

// forget deletes from the tables what may no longer be answered, or may no longer answer, until nothing of it is
// left to be read: a list can lack some, see readFilled.
func (ns *Namespace) forget(tables []*Table, spec Spec, gone revoked) error {
	r := sync.OnceValue(func() *rights { return ns.rights(spec) })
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
func clearUDPCache(tables []*Table, gone revoked) (out []Change) {
	if !gone.of(identity.UDP) {
		return nil
	}
	for _, t := range tables {
		for _, s := range t.Sets {
			if strings.HasPrefix(s.Name, udpCacheOut) || strings.HasPrefix(s.Name, udpCacheIn) {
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
func (ns *Namespace) stale(tables []*Table, r func() *rights, gone revoked) ([]Change, error) {
	var out []Change
	var some [2][]rightIn // by place: of served
	for _, t := range tables {
		for _, s := range t.Sets {
			client, v6 := strings.HasPrefix(s.Name, "clients"), strings.HasSuffix(s.Name, "6")
			switch {
			case !client && !strings.HasPrefix(s.Name, "served"):
				continue
			case client && !gone.all && !slices.ContainsFunc(gone.egress, func(k right) bool { return k.includes(identity.UDP) && k.peer.Is6() == v6 }):
				continue
			case !client && !gone.all && !slices.ContainsFunc(slices.Concat(gone.egress, gone.ingress), func(k right) bool { return k.wholePeer() && k.peer.Is6() == v6 }):
				for _, k := range gone.ingress {
					if k.peer.Is6() == v6 {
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
				if !r().covers(s, e) {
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
			if !r().allowReply(m.right) {
				out = append(out, Change{Op: DeleteElements, Table: m.table, Name: m.set.Name, Set: m.set, Elements: []Element{m.right.element()}})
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

// readRight reads an element of served (peer . protocol . own port) or of clients (peer . peer's
// port . own port) as the right that it stands on.
func readRight(s *Set, e Element) right {
	if e == nft.Catchall { // somebody else's
		return right{}
	}
	n := s.Key[0].Padded()
	addr, _ := netip.AddrFromSlice([]byte(e.Key[:n]))
	if len(s.Key) == 1 {
		return right{peer: addr}
	}
	rest := []byte(e.Key[n:])
	if s.Key[1] == InetService {
		return right{addr, identity.UDP, binary.BigEndian.Uint16(rest)}
	}
	return right{addr, identity.Protocol(rest[0]), binary.BigEndian.Uint16(rest[4:])}
}

// widens says whether a change takes exact keys from ingress whose peers stay allowed by a right that
// names no port. What those asked was not remembered, and must be from now on to be answered.
func widens(c Change, ingress func() *sideRights) bool {
	for k := range removedKeys(c, policy.Ingress) {
		if ingress().unnamed(k) {
			return true
		}
	}
	return false
}

// deniesAsking says whether a change takes rights of egress away that answers may have passed by, so
// that what they answered was not remembered.
func deniesAsking(c Change) bool {
	return c.Op == AddElements && denySet(c.Name) && strings.HasPrefix(c.Name, policy.Egress.String())
}

// removesEgress says whether a change takes exact keys of egress away. Segments from such a peer and port
// passed as answers of a server, so that what came in from there was not remembered; it must be, where
// the peer may come in by a right that names no port.
func removesEgress(c Change, ingress func() *sideRights) bool {
	for k := range removedKeys(c, policy.Egress) {
		if ingress().admits(k.peer) {
			return true
		}
	}
	return false
}

// rememberAsked lets guards remember what is asked by exact keys, before those are taken away, and no
// longer than that.
func rememberAsked(ingress func() *sideRights, changes []Change) (before, after []Change) {
	for _, c := range changes {
		if !widens(c, ingress) {
			continue
		}
		chain := c.Table.Chain("served" + ruleFamily{v6: c.Set.Key[0] == IPv6Addr}.digit())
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
func (ns *Namespace) seeds(spec Spec, ingress func() *sideRights, changes []Change) ([]Change, error) {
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
	answering := spec.answering(sockets, answers)
	var out []Change
	for _, t := range tables {
		for i, s := range families {
			name := "served" + s.digit()
			if t.Set(name) == nil { // see Spec.IPv6Later
				continue
			}
			out = append(out, Change{Op: AddElements, Table: t, Name: name, Set: t.Set(name), Elements: answering[i], Timeout: replyAllowedTime})
			if !isGuardTable(t) {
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
func seeded(ingress func() *sideRights, changes []Change) (tables []*Table, answers func(sockdiag.Socket) bool) {
	unasked, all := map[right]bool{}, false
	for _, c := range changes {
		guard := isGuardTable(c.Table)
		needed := guard && (c.Op == AddRules && c.Name == "sender" || deniesAsking(c)) ||
			c.Op == AddChain && c.Name == "in4_wide" || widens(c, ingress) && (guard || c.Table.Chain("in4_wide") != nil)
		all = all || needed
		if (guard || c.Table.Chain("in4_wide") != nil) && removesEgress(c, ingress) {
			needed = true
			for k := range removedKeys(c, policy.Egress) {
				unasked[k] = true
			}
		}
		if needed && c.Table.Set("served4") != nil && !slices.Contains(tables, c.Table) {
			tables = append(tables, c.Table)
		}
	}
	return tables, func(s sockdiag.Socket) bool {
		return all || unasked[right{s.Remote.Addr(), identity.TCP, s.Remote.Port()}]
	}
}

// answering are the keys of those TCP connections that the workload answers by a right that names no
// port, IPv4 and IPv6.
func (spec Spec) answering(sockets sockdiag.Sockets, those func(sockdiag.Socket) bool) [2][]Element {
	ingress := newSideRights(spec.Sides.Ingress)
	var p [2]packing
	for _, s := range sockets.Open {
		peer, port := s.Remote.Addr(), s.Local.Port()
		if !those(s) || !sockets.Listening[port] || !ingress.unnamed(right{peer, identity.TCP, port}) {
			continue
		}
		i := 0
		if peer.Is6() {
			i = 1
		}
		p[i].addr(peer)
		p[i].proto(uint8(identity.TCP))
		p[i].port(port)
		p[i].done()
	}
	return [2][]Element{p[0].keys(false), p[1].keys(false)}
}
