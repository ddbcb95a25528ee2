package firewall

import (
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// revoked is which rights changes take away: mostly exact keys or all ports, of one peer. What may stand on them is
// then looked for, and not everything that there is: the kernel walks all of its tables for that.
type revoked struct {
	all             bool // something else goes, or nobody knows what
	egress, ingress []right
}

// fewRights is how many elements of a set are looked for one by one.
const fewRights = 32

// revokedBy tells what changes take away: anything but new elements, unless of what is denied.
func revokedBy(changes []Change) (r revoked) {
	for _, c := range changes {
		switch {
		case c.Op == AddSet, c.Op == AddCounter:
		case c.Op != AddElements && c.Op != DeleteElements:
			r.all = true
		case denySet(c.Name) != (c.Op == AddElements):
		case strings.HasPrefix(c.Name, policy.Egress.String()), strings.HasPrefix(c.Name, policy.Ingress.String()), strings.HasPrefix(c.Name, groupPrefix):
			r.take(c)
		}
	}
	return r
}

func (r *revoked) take(c Change) {
	if len(c.Elements) > fewRights || slices.Contains(c.Elements, nft.Catchall) {
		r.all = true
		return
	}
	known := false
	for i, into := range []*[]right{&r.egress, &r.ingress} {
		for k := range changedRights(c, directions[i]) {
			if known = true; !slices.Contains(*into, k) { // the guards hold the same
				*into = append(*into, k)
			}
		}
	}
	r.all = r.all || !known || len(r.egress)+len(r.ingress) > 4*fewRights
}

// changedRights iterates over the rights of a direction that the elements of a change stand for, if its set has
// single peers. A right without a protocol stands for all of its peer.
func changedRights(c Change, d policy.Direction) iter.Seq[right] {
	return func(yield func(right) bool) {
		if len(c.Elements) == 0 || c.Set.Interval || nft.FilledAtRuntime(c.Set) {
			return
		}
		group, grouped := c.Set.Source.(*members)
		if !grouped && !strings.HasPrefix(c.Name, d.String()) {
			return
		}
		for _, e := range c.Elements {
			rights := []right{readRight(c.Set, e)}
			if grouped {
				rights = group.rights(d, rights[0].peer)
			}
			for _, k := range rights {
				if !yield(k) {
					return
				}
			}
		}
	}
}

// removedKeys iterates over the exact keys of a direction that a change removes from what is allowed.
func removedKeys(c Change, d policy.Direction) iter.Seq[right] {
	return func(yield func(right) bool) {
		if c.Op != DeleteElements || denySet(c.Name) {
			return
		}
		for k := range changedRights(c, d) {
			if !k.wholePeer() && !yield(k) {
				return
			}
		}
	}
}

func (k right) wholePeer() bool { return k.proto == identity.AnyProtocol }

// includes reports whether the right is about a protocol.
func (k right) includes(proto identity.Protocol) bool { return k.proto == proto || k.wholePeer() }

func (r revoked) any() bool { return r.all || len(r.egress)+len(r.ingress) > 0 }

// of says whether a right of some protocol goes, in either direction.
func (r revoked) of(proto identity.Protocol) bool {
	is := func(k right) bool { return k.includes(proto) }
	return r.all || slices.ContainsFunc(r.egress, is) || slices.ContainsFunc(r.ingress, is)
}

// element is a right as a key of peer . protocol . port.
func (k right) element() Element {
	var p packing
	p.addr(k.peer)
	p.proto(uint8(k.proto))
	p.port(k.port)
	p.done()
	return p.keys(false)[0]
}

// rightIn is a right's element of a set, which may be there or not.
type rightIn struct {
	table *Table
	set   *Set
	right right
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
		buf.Nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, func() { nft.EncodeElement(m.set, &buf, m.right.element(), 0) })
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
