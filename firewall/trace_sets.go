package firewall

import (
	"cmp"
	"errors"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// rememberSets notes what the sets of seen and denied connections hold of the probe's pair. restore takes out
// what the probe alone put there, so that the next connection of the pair is told as if the probe had
// never been.
func (t *Trace) rememberSets() (restore func() error, err error) {
	var undo []func() error
	for i, ns := range []*Namespace{t.from, t.to} {
		if ns == nil {
			continue
		}
		d, peer := policy.Egress, t.probe.Server
		if i == 1 {
			d, peer = policy.Ingress, t.probe.Client
		}
		at := ruleFamily{v6: peer.Is6()}
		if t.probe.Protocol == identity.UDP && d == policy.Ingress {
			// The probe is to be judged, not taken for one more of those that were.
			var p packing
			p.addr(peer)
			p.port(t.probe.Port)
			p.done()
			if err := ns.drop(&Set{Name: udpCacheIn + at.digit(), Key: Key{at.addrPart(), InetService}}, p.keys(false)[0]); err != nil {
				return nil, err
			}
		}
		for _, s := range at.probeSets(d) {
			e := t.probeElement(peer)
			there, err := ns.holds(s, e)
			if err != nil {
				return nil, err
			}
			if !there {
				undo = append(undo, func() error { return ns.drop(s, e) })
			}
		}
	}
	return func() error {
		var err error
		for _, f := range undo {
			err = errors.Join(err, f())
		}
		return err
	}, nil
}

// probeSets are the sets that decide what is news: see SeenSet.
func (s ruleFamily) probeSets(d policy.Direction) []*Set {
	family := 4
	if s.v6 {
		family = 6
	}
	return []*Set{{Name: SeenSet(d, family), Key: s.flowKey()}, {Name: DeniedSet(d, family), Key: s.flowKey()}}
}

// probeElement is the probe as an element of them.
func (t *Trace) probeElement(peer netip.Addr) Element {
	var p packing
	p.addr(peer)
	p.proto(uint8(t.probe.Protocol))
	if t.probe.Protocol.IsICMP() {
		request, _ := ruleFamily{v6: peer.Is6()}.echoTypes()
		p.port(uint16(request) << 8)
	} else {
		p.port(t.probe.Port)
	}
	p.done()
	return p.keys(false)[0]
}

// holds says whether a set of the namespace's own table has an element.
func (ns *Namespace) holds(s *Set, e Element) (there bool, err error) {
	err = ns.locked(func() (err error) {
		there, err = ns.in.Get(unix.NFT_MSG_GETSETELEM, FamilyINet, "element of set "+s.Name, func(a *nft.Attrs) {
			a.Name(unix.NFTA_SET_ELEM_LIST_TABLE, cmp.Or(ns.fallback[TableName], TableName))
			a.Name(unix.NFTA_SET_ELEM_LIST_SET, s.Name)
			a.Nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, func() { nft.EncodeElement(s, a, e, 0) })
		}, func(Family, []byte) {})
		return err
	})
	return there, err
}

// drop takes an element out of a set of the namespace's own table, if it is there.
func (ns *Namespace) drop(s *Set, e Element) error {
	err := ns.locked(func() error {
		b := nft.NewBatch()
		t := &Table{Place: InWorkload, Family: FamilyINet, Name: cmp.Or(ns.fallback[TableName], TableName)}
		nft.EncodeChange(Change{Op: DeleteElements, Table: t, Name: s.Name, Set: s, Elements: []Element{e}}, b, 0)
		return ns.in.Commit(b)
	})
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	return err
}
