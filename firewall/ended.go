package firewall

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// OnEnded sets the function that receives a record for the connections that Apply and Cut end. Connections that differ
// only in the client's port share a record. f must not call the Namespace.
func (ns *Namespace) OnEnded(f func(flow.Record)) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	ns.onEnded = f
}

// reportEnded reports sockets that were destroyed.
func (ns *Namespace) reportEnded(ended []sockdiag.Socket, listening map[uint16]bool) {
	if ns.onEnded == nil {
		return
	}
	counts := map[flow.Record]uint64{}
	for _, s := range ended {
		dir, client, server := policy.Egress, s.Local, s.Remote
		if listening[s.Local.Port()] {
			dir, client, server = policy.Ingress, s.Remote, s.Local
		}
		counts[flow.Record{Event: flow.Denied, Direction: dir, Client: client.Addr(), Server: server.Addr(), Protocol: identity.TCP, Port: server.Port()}]++
	}
	for r, n := range counts {
		r.Time, r.Count = time.Now(), n
		ns.onEnded(r)
	}
}

// EndConnections closes the matching TCP connections, even if the ruleset allows them. It does not report them to the
// OnEnded function; the caller must record them.
func (ns *Namespace) EndConnections(ctx context.Context, match func(local, remote netip.AddrPort) bool) error {
	return ns.locked(func() error {
		if ns.features.noCut {
			return nil
		}
		d, err := sockdiag.Open(ns.file, ns.path)
		if err != nil {
			return err
		}
		defer d.Close()
		sockets, err := d.TCP()
		if err == nil {
			_, err = ns.destroy(ctx, d, slices.DeleteFunc(sockets.Open, func(s sockdiag.Socket) bool { return !match(s.Local, s.Remote) }))
		}
		return err
	})
}

// destroy closes the listed sockets and returns those that it closed, even after an error.
func (ns *Namespace) destroy(ctx context.Context, d *sockdiag.Conn, list []sockdiag.Socket) (ended []sockdiag.Socket, err error) {
	for some := range slices.Chunk(list, sockdiag.AtOnce) {
		if ctx.Err() != nil {
			return ended, ctx.Err()
		}
		n, err := d.Destroy(some)
		ended = append(ended, some[:n]...)
		if err != nil {
			return ended, fmt.Errorf("network namespace %s: end connections: %w; they stay open until one side closes them", ns.path, err)
		}
	}
	return ended, nil
}
