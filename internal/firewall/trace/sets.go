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
//
// For a UDP probe, rememberSets also removes the flow from the server's cache, so that policy evaluates the probe.
func (t *Trace) rememberSets() (restore func() error, err error) {
	ends := []struct {
		workload *Workload
		dir      policy.Direction
		peer     netip.Addr
	}{
		{t.from, policy.Egress, t.probe.Server},
		{t.to, policy.Ingress, t.probe.Client},
	}
	var undo []func() error
	for _, end := range ends {
		w := end.workload
		if w == nil {
			continue
		}
		if t.probe.Protocol == identity.UDP && end.dir == policy.Ingress {
			if err := w.forgetUDPFlow(end.peer, t.probe.Port); err != nil {
				return nil, err
			}
		}
		for _, s := range probeSets(ruleset.Family{V6: end.peer.Is6()}, end.dir) {
			e := t.probeElement(end.peer)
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

// forgetUDPFlow removes an incoming flow from the workload's cache, so that a probe is evaluated.
func (w *Workload) forgetUDPFlow(client netip.Addr, port uint16) error {
	family := ruleset.Family{V6: client.Is6()}
	cache := &nft.Set{Name: ruleset.UDPCacheIn + family.Digit(), Key: nft.Key{family.AddrPart(), nft.InetService}}
	var key ruleset.KeyBuilder
	key.Addr(client)
	key.Port(port)
	return w.deleteElement(cache, nft.Element{Key: string(key.Buf)})
}

// probeSets returns the sets that deduplicate log messages.
func probeSets(s ruleset.Family, d policy.Direction) []*nft.Set {
	seen := &nft.Set{Name: nftnames.SeenSet(d, s.Version()), Key: s.FlowKey()}
	denied := &nft.Set{Name: nftnames.DeniedSet(d, s.Version()), Key: s.FlowKey()}
	return append(ruleset.WithSpare(seen), ruleset.WithSpare(denied)...)
}

// probeElement returns the probe's key in the seen and denied sets.
func (t *Trace) probeElement(peer netip.Addr) nft.Element {
	key := ruleset.Access{Peer: peer, Proto: t.probe.Protocol, Port: t.probe.Port}
	if t.probe.Protocol.IsICMP() {
		request, _ := ruleset.Family{V6: peer.Is6()}.EchoTypes()
		key.Port = uint16(request) << 8 // the type and code 0 take the place of the port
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
	deletion := nft.Change{Op: nft.DeleteElements, Table: w.Own, Name: s.Name, Set: s, Elements: []nft.Element{e}}
	err := w.Use(nft.InWorkload, func(sock *nft.Socket, _ *os.File) error { return sock.CommitChanges(0, deletion) })
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	return err
}
