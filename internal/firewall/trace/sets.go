package trace

import (
	"errors"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// rememberSets records whether the seen and denied sets already have the probe's key. restore deletes the elements that
// the probe added, so that the next real connection is logged.
func (t *Trace) rememberSets() (restore func() error, err error) {
	var undo []func() error
	for i, w := range []*Workload{t.from, t.to} {
		if w == nil {
			continue
		}
		d := policy.Egress
		peer := t.probe.Server
		if i == 1 {
			d = policy.Ingress
			peer = t.probe.Client
		}
		at := ruleset.Family{V6: peer.Is6()}
		if t.probe.Protocol == identity.UDP && d == policy.Ingress {
			// Remove the flow from the cache, so that the probe is evaluated.
			var p ruleset.KeyBuilder
			p.Addr(peer)
			p.Port(t.probe.Port)
			p.Done()
			if err := w.deleteElement(&nft.Set{Name: ruleset.UDPCacheIn + at.Digit(), Key: nft.Key{at.AddrPart(), nft.InetService}}, p.Keys(false)[0]); err != nil {
				return nil, err
			}
		}
		for _, s := range probeSets(at, d) {
			e := t.probeElement(peer)
			present, err := w.hasElement(s, e)
			if err != nil {
				return nil, err
			}
			if !present {
				undo = append(undo, func() error { return w.deleteElement(s, e) })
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

// probeSets returns the sets that deduplicate log messages.
func probeSets(s ruleset.Family, d policy.Direction) []*nft.Set {
	return []*nft.Set{{Name: nftnames.SeenSet(d, s.Version()), Key: s.FlowKey()}, {Name: nftnames.DeniedSet(d, s.Version()), Key: s.FlowKey()}}
}

// probeElement returns the probe's key in the seen and denied sets.
func (t *Trace) probeElement(peer netip.Addr) nft.Element {
	key := ruleset.Access{Peer: peer, Proto: t.probe.Protocol, Port: t.probe.Port}
	if t.probe.Protocol.IsICMP() {
		request, _ := ruleset.Family{V6: peer.Is6()}.EchoTypes()
		key.Port = uint16(request) << 8
	}
	return key.Element()
}

// hasElement reports whether a set of the namespace's own table has an element.
func (w *Workload) hasElement(s *nft.Set, e nft.Element) (present bool, err error) {
	err = w.Use(nft.InWorkload, func(sock *nft.Socket, _ *os.File) (err error) {
		present, err = sock.HasElement(w.Own, s.Name, e)
		return err
	})
	return present, err
}

// deleteElement deletes an element from a set of the workload's own table, if it is present.
func (w *Workload) deleteElement(s *nft.Set, e nft.Element) error {
	err := w.Use(nft.InWorkload, func(sock *nft.Socket, _ *os.File) error {
		return sock.CommitChanges(0, nft.Change{Op: nft.DeleteElements, Table: w.Own, Name: s.Name, Set: s, Elements: []nft.Element{e}})
	})
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	return err
}
