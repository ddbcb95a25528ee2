package firewall

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Cut closes the TCP connections that spec does not allow, and returns their number. The peer gets a reset and the
// local program ECONNABORTED. Apply does this itself when it revokes permissions. Nothing is closed in learn and alert
// mode.
//
// A connection whose local port has a listener counts as ingress, and any other as egress. Because a listener may have
// been closed or opened since, an explicit permission of the opposite direction also keeps the connection.
func (ns *Namespace) Cut(ctx context.Context, spec Spec) (int, error) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if err := ns.ready(); err != nil {
		return 0, err
	}
	return ns.cut(ctx, spec, ruleset.Revocation{All: true})
}

func (ns *Namespace) cut(ctx context.Context, spec Spec, gone ruleset.Revocation) (int, error) {
	if ns.features.noCut || !gone.Affects(identity.TCP) || spec.Mode != policy.Enforce || !spec.Sides.Egress.Judged() && !spec.Sides.Ingress.Judged() {
		return 0, nil
	}
	// This shortcut needs a guard, which drops revoked connections even if one is missed.
	if ruleset.IsGuarded(spec) && ns.noneConnected(spec, gone) {
		return 0, nil
	}
	d, err := sockdiag.Open(ns.file, ns.path)
	if err != nil {
		return 0, err
	}
	defer d.Close()
	sockets, err := d.TCP()
	if err != nil {
		return 0, err
	}
	ns.connectedPeers.listed(sockets.Open)
	if len(sockets.Open) == 0 {
		return 0, nil
	}
	rights := ns.rights(spec)
	revoked := slices.DeleteFunc(sockets.Open, func(s sockdiag.Socket) bool {
		server := sockets.Listening[s.Local.Port()]
		return rights.AllowSocket(s, server) || server && spec.Redirected && rights.Ingress.AllowsPeer(s.Remote.Addr())
	})
	ended, err := ns.destroy(ctx, d, ns.crossing(spec, revoked))
	ns.reportEnded(ended, sockets.Listening)
	return len(ended), err
}

// sockets lists the TCP sockets of the namespace.
func (ns *Namespace) sockets() (sockdiag.Sockets, error) {
	if ns.features.noDiag {
		return sockdiag.TCPFromProc(ns.file)
	}
	d, err := sockdiag.Open(ns.file, ns.path)
	if err != nil {
		return sockdiag.Sockets{}, err
	}
	defer d.Close()
	return d.TCP()
}
