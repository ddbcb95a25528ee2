package impact

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// One edge stands for all outside clients of a port, but rules and users decide on single addresses.

// HasClientAddresses reports whether the clients of an edge are outside, and their addresses are known.
func HasClientAddresses(e *flow.Edge) bool {
	return e.Client.Kind == identity.World && (e.Client.Addr.IsValid() || len(e.Addrs.Items) > 0)
}

// WithoutBanned returns the clients of a resolved edge, except for the outside addresses that a user has denied.
func WithoutBanned(set *policy.Set, e *simulate.Edge) []identity.Peer {
	return slices.DeleteFunc(slices.Clone(e.Clients), func(client identity.Peer) bool {
		return client.Kind == identity.World && slices.ContainsFunc(e.Servers, func(server identity.Peer) bool {
			return permit.Bans(set, client.Addr, server.Workload, policy.PortNumber(e.Protocol, e.Port))
		})
	})
}

// DeniedClients returns the addresses of an edge's outside clients that policy denies, if it allows others.
func DeniedClients(world *simulate.World, e simulate.Edge) (addrs []string) {
	clients := e.Clients
	for i, client := range clients {
		e.Clients = clients[i : i+1]
		if d, _, known := world.Strictest(&e); known && client.Kind == identity.World && d.Verdict != policy.Allow {
			addrs = append(addrs, client.Addr.String())
		}
	}
	if len(addrs) == len(clients) {
		return nil
	}
	return addrs
}

// byClient divides the row of a denied edge into one for each outside client, unless the change denies all of them. A
// command for the whole edge would also stop the others.
func (c *comparison) byClient(row api.PreviewRow, e simulate.Edge, now *simulate.World) (out []api.PreviewRow) {
	if len(DeniedClients(&c.next, e)) == 0 {
		return []api.PreviewRow{row}
	}
	row.SharedCounts = true
	clients := e.Clients
	for i, client := range clients {
		e.Clients = clients[i : i+1]
		alone := simulate.Compare(now, c.next, []simulate.Edge{e})
		for _, x := range slices.Concat(alone.Breaks, alone.Denies) {
			row.Client, row.Reason, row.Rule, row.Already = client.Addr.String(), x.Reason, x.Rule, x.Before == policy.Deny
			out = append(out, row)
		}
	}
	return out
}

// withoutPermanentBans returns the clients of an edge, except for those that are banned before and after the change. Like a
// refused edge, they are meant to be denied.
func (c *comparison) withoutPermanentBans(e *simulate.Edge) []identity.Peer {
	free := slices.Concat(WithoutBanned(c.Before.Set, e), WithoutBanned(c.After.Set, e))
	return slices.DeleteFunc(slices.Clone(e.Clients), func(client identity.Peer) bool {
		return !slices.ContainsFunc(free, func(o identity.Peer) bool { return o.Addr == client.Addr })
	})
}
