package firewall

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Cut closes the TCP connections that spec does not allow, and returns their number. The peer gets a reset and the
// local program ECONNABORTED. Apply does this itself when it revokes permissions. Nothing is closed in learn and alert
// mode.
//
// If it is unknown which end opened a connection, it is closed only if both directions deny it.
func (ns *Namespace) Cut(ctx context.Context, spec Spec) (int, error) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if err := ns.ready(); err != nil {
		return 0, err
	}
	return ns.cut(ctx, spec, ruleset.Revocation{All: true})
}

func (ns *Namespace) cut(ctx context.Context, spec Spec, revocation ruleset.Revocation) (int, error) {
	if ns.features.noCut || !revocation.Affects(identity.TCP) || !spec.Enforces() {
		return 0, nil
	}
	// Skip listing the sockets if no revoked peer is connected. This is done only for a workload with a guard, because the
	// guard still drops the packets of a revoked connection that the check has missed.
	if ruleset.IsGuarded(spec) && ns.noneConnected(spec, revocation) {
		return 0, nil
	}
	d, err := sockdiag.Open(ns.file, ns.path)
	if err != nil {
		return 0, err
	}
	defer d.Close()
	sockets, err := ns.socketsThrough(d)
	if err != nil {
		return 0, err
	}
	ns.connectedPeers.recordSockets(sockets.Open)
	if len(sockets.Open) == 0 {
		return 0, nil
	}
	ended, err := ns.destroy(ctx, d, ns.revoked(spec, sockets))
	ns.reportEnded(ended)
	return len(ended), err
}

// revoked returns the connections that spec does not allow. It reuses the memory of sockets.Open.
func (ns *Namespace) revoked(spec Spec, sockets sockdiag.Sockets) []sockdiag.Socket {
	permissions := ns.permissions(spec)
	allowed := func(s sockdiag.Socket) bool {
		if permissions.AllowSocket(s) {
			return true
		}
		portUnknown := s.Origin != sockdiag.Dialed && spec.Redirected
		return portUnknown && permissions.Ingress.AllowsPeer(s.Remote.Addr())
	}
	return ns.crossingBoundary(spec, slices.DeleteFunc(sockets.Open, allowed))
}

// block replaces cut on kernels that cannot close connections. It adds the revoked incoming connections to the set of
// accepted connections, whose segments the rules evaluate. Revoked outgoing connections need no record, because the
// egress rules drop them.
func (ns *Namespace) block(spec Spec, tables []*Table, revocation ruleset.Revocation) error {
	if !ns.features.noCut || spec.Redirected {
		return nil
	}
	i := slices.IndexFunc(tables, func(t *Table) bool { return t.Place == InWorkload && t.Family == FamilyINet })
	if i < 0 || !revocation.Affects(identity.TCP) || !ruleset.Filters(spec, policy.Ingress) {
		return nil
	}
	own := tables[i]
	sockets, err := ns.sockets()
	if err != nil {
		return err
	}
	elements := map[*Set][]Element{}
	for _, s := range ns.revoked(spec, sockets) {
		k := ruleset.Access{Peer: s.Remote.Addr(), Proto: identity.TCP, Port: s.Local.Port()}
		set := own.Set(ruleset.Family{V6: k.Peer.Is6()}.AcceptedSet())
		if set != nil && s.Origin != sockdiag.Dialed {
			elements[set] = append(elements[set], k.Element())
		}
	}
	var changes []Change
	for set, list := range elements {
		nft.SortElements(list)
		changes = append(changes, Change{Op: AddElements, Table: own, Name: set.Name, Set: set, Elements: slices.Compact(list)})
	}
	return ns.commit(changes)
}

// OnEnded sets the function that receives a record for the connections that Apply and Cut end. Connections that differ
// only in the client's port share a record. f must not call the Namespace.
func (ns *Namespace) OnEnded(f func(flow.Record)) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	ns.onEnded = f
}

// reportEnded reports sockets that were destroyed.
func (ns *Namespace) reportEnded(ended []sockdiag.Socket) {
	if ns.onEnded == nil {
		return
	}
	counts := map[flow.Record]uint64{}
	for _, s := range ended {
		dir := policy.Egress
		client := s.Local
		server := s.Remote
		if s.Origin != sockdiag.Dialed {
			dir = policy.Ingress
			client = s.Remote
			server = s.Local
		}
		r := flow.Record{
			Event:     flow.Denied,
			Direction: dir,
			Client:    client.Addr(),
			Server:    server.Addr(),
			Protocol:  identity.TCP,
			Port:      server.Port(),
		}
		counts[r]++
	}
	for r, n := range counts {
		r.Time = time.Now()
		r.Count = n
		ns.onEnded(r)
	}
}

// EndConnections closes the matching TCP connections, even if the ruleset allows them. It does not report them to the
// OnEnded function; the caller must record them. No method closes a connection of the workload with itself.
func (ns *Namespace) EndConnections(ctx context.Context, match func(local, remote netip.AddrPort) bool) error {
	return ns.locked(func() error {
		_, err := ns.endMatching(ctx, func(s sockdiag.Socket) bool { return match(s.Local, s.Remote) })
		return err
	})
}

// EndDenied closes and reports the TCP connections that a filter outside the namespace denies. As for [Namespace.Cut],
// both directions must deny a connection of unknown origin. port is the server's.
func (ns *Namespace) EndDenied(ctx context.Context, denies func(d policy.Direction, peer netip.Addr, port uint16) bool) error {
	return ns.locked(func() error {
		ended, err := ns.endMatching(ctx, func(s sockdiag.Socket) bool {
			mayComeIn := s.Origin != sockdiag.Dialed && !denies(policy.Ingress, s.Remote.Addr(), s.Local.Port())
			mayGoOut := s.Origin != sockdiag.Accepted && !denies(policy.Egress, s.Remote.Addr(), s.Remote.Port())
			return !mayComeIn && !mayGoOut
		})
		ns.reportEnded(ended)
		return err
	})
}

// endMatching closes the matching TCP connections, and returns them.
func (ns *Namespace) endMatching(ctx context.Context, match func(sockdiag.Socket) bool) ([]sockdiag.Socket, error) {
	if ns.features.noCut {
		return nil, nil
	}
	d, err := sockdiag.Open(ns.file, ns.path)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	sockets, err := ns.socketsThrough(d)
	if err != nil {
		return nil, err
	}
	var matching []sockdiag.Socket
	for _, s := range sockets.Open {
		if match(s) {
			matching = append(matching, s)
		}
	}
	return ns.destroy(ctx, d, matching)
}

// destroy closes the listed sockets and returns those that it closed, even after an error. It is the only function that
// closes any, and spares the connections within the namespace, whatever its caller has matched.
func (ns *Namespace) destroy(ctx context.Context, d *sockdiag.Conn, list []sockdiag.Socket) (ended []sockdiag.Socket, err error) {
	if list, err = ns.withOtherEnds(list); err != nil {
		return nil, fmt.Errorf("network namespace %s: list addresses: %w; denied connections stay open until one side closes them", ns.path, err)
	}
	for chunk := range slices.Chunk(list, sockdiag.AtOnce) {
		if ctx.Err() != nil {
			return ended, ctx.Err()
		}
		n, err := d.Destroy(chunk)
		ended = append(ended, chunk[:n]...)
		if err != nil {
			return ended, fmt.Errorf("network namespace %s: end connections: %w; they stay open until one side closes them", ns.path, err)
		}
	}
	return ended, nil
}
