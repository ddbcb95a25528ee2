package patch

import (
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// checkBlock reports the workloads inside the CIDR of a call, for which its rule decides nothing.
func (b *Builder) checkBlock(c permit.Call) {
	end := c.Client
	if !end.Peer.External {
		end = c.Server
	}
	block, err := netip.ParsePrefix(end.String())
	if err != nil {
		return
	}

	// A load balancer often shares its block with pods, so leaving them out is what "allow" should do. "deny" must not
	// report success while they pass, unless the block is merely another name for the world.
	mustStop := b.request.Deny && block.Bits() > 0
	var inside, passing []*identity.Workload
	seen := map[identity.Service]bool{}
	for addr, w := range b.Writer.View.Owned() {
		if !block.Contains(addr) || seen[w.Service] || w == c.Client.Workload || w == c.Server.Workload {
			continue
		}
		seen[w.Service] = true
		inside = append(inside, w)
		if mustStop && b.Writer.Passes(withWorkload(c, w)) {
			passing = append(passing, w)
		}
	}

	const maxNamed = 5
	switch {
	case len(passing) > 0:
		b.Obstaclef("%s: a CIDR stands only for outside addresses, so the call stays allowed for %s; "+
			"deny each service by name", c, count.List(servicesOf(passing), maxNamed))
	case len(inside) > 0:
		b.Notef("%s stands only for outside addresses, so nothing changes for %s",
			block, count.List(servicesOf(inside), maxNamed))
	}
}

// withWorkload returns a call with a workload in place of its CIDR.
func withWorkload(c permit.Call, w *identity.Workload) permit.Call {
	if c.Client.Peer.External {
		c.Client = permit.End{Workload: w}
	} else {
		c.Server = permit.End{Workload: w}
	}
	return c
}

func servicesOf(workloads []*identity.Workload) (names []string) {
	for _, w := range workloads {
		names = append(names, w.Service.String())
	}
	return ordered.Union(names)
}
