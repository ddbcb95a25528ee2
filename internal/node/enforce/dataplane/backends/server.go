package backends

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/nodefilter"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/conntrack"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// server is the state of a workload as a server of masqueraded and proxied clients.
type server struct {
	ingress   nodefilter.Ingress
	applied   bool // the filter has ingress
	unstarted bool // the workload has not run yet, so it has no connections
	recheck   bool // the open connections must be evaluated
}

// Serve applies the workload's ingress policy to the clients that its own rules see as the node.
func (c *Client) Serve(in nodefilter.Ingress) {
	s := &c.server
	before := c.server.ingress
	sameSelf := slices.Equal(before.Self, in.Self)
	if s.applied && sameSelf && before.Spec.Equal(in.Spec) && slices.Equal(before.Published, in.Published) && before.Since.Equal(in.Since) {
		return
	}
	side := in.Spec.Sides.Ingress
	filters := in.Spec.Mode == policy.Enforce && (side.Judged() || len(in.Self) > 0)
	if !filters || s.unstarted {
		s.recheck = false
	} else if !s.recheck { // a pending check stays pending
		s.recheck = before.Spec.Mode != policy.Enforce || !sameSelf || c.node.revokes(before.Spec.Sides.Ingress, side)
	}
	err := c.node.filter.PutIngress(c.id, in)
	if err != nil { // the node clears the warning when it has written the rules again
		c.node.warnFilter(err)
	}
	s.ingress = in
	s.applied = err == nil
	s.unstarted = false
}

// endRevokedClients ends the masqueraded connections that ingress policy denies. The filter already drops their
// clients' packets, but neither end would notice, and the workload could go on sending.
func (c *Client) endRevokedClients(ctx context.Context, ns *firewall.Namespace) {
	s := &c.server
	if !s.recheck {
		return
	}
	if translates, err := c.node.filter.Translates(); err == nil && !translates {
		s.recheck = false
		return
	}
	open, err := c.node.list()
	if err != nil { // the node has warned
		return
	}
	revoked := slices.DeleteFunc(connectionsOf(open.masqueraded, s.ingress.Addrs()), func(x conntrack.Connection) bool {
		// A newer workload may have the address.
		owner := c.node.cfg.Index.View().Owner(x.Backend.Addr())
		return owner == nil || owner.ID != c.id || s.ingress.Allows(x.Client.Addr(), identity.Protocol(x.Protocol), x.Backend.Port())
	})
	if len(revoked) > 0 {
		if err := c.end(ctx, ns, policy.Ingress, revoked); err != nil {
			return // recheck stays set, so the next call retries
		}
	}
	s.recheck = false
}
