package release

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
)

// lookups returns the dependencies of containers on the containers that their "dns" setting names.
func (c *checker) lookups() (out []dependency) {
	for _, container := range c.release.containers {
		for _, addr := range container.Resolvers {
			resolver := c.serviceAt(addr)
			for _, protocol := range []identity.Protocol{identity.UDP, identity.TCP} {
				d, known := c.after.lookup(container.Service, resolver, protocol)
				if !known {
					continue
				}

				// A client that runs without this permission may not need it. Only long responses need TCP.
				old, existed := c.before.lookup(container.Service, resolver, protocol)
				overUDP, _ := c.after.lookup(container.Service, resolver, identity.UDP)
				d.hint = existed && !c.before.satisfies(old) || c.after.satisfies(overUDP)
				out = append(out, d)
			}
		}
	}
	return out
}

// serviceAt returns the service that has an address by its Compose file, or else at present. It is zero if there is none.
func (c *checker) serviceAt(address string) identity.Service {
	addr, err := netip.ParseAddr(address)
	if err != nil {
		return identity.Service{}
	}
	for _, container := range c.after.content.containers {
		if slices.Contains(container.Hosts, address) {
			return container.Service
		}
	}
	if w := c.before.view.Owner(addr); w != nil {
		return w.Service
	}
	return identity.Service{}
}

// lookup returns the queries of a client to its resolver, if both exist.
func (s *state) lookup(client, resolver identity.Service, protocol identity.Protocol) (d dependency, known bool) {
	if client == resolver || len(s.workloads[client]) == 0 || len(s.workloads[resolver]) == 0 {
		return d, false
	}
	return dependency{
		ends:       declared.Call{Client: s.workloads[client][0], Server: s.workloads[resolver][0]},
		ports:      on(protocol, identity.DNSPort),
		reason:     "The client's dns setting names this resolver.",
		onlyServer: true,
	}, true
}
