package attach

import (
	"net"
	"net/netip"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

// complete adds the facts that Docker's wrapper and Nomad put into a request, and finds the interfaces if the request
// names none.
func (a *attachment) complete() (err error) {
	if c, ok := runtimes.DockerStart(a.RuntimeConfig, a.addrs); ok {
		a.container = c
		a.Resolvers = c.Resolvers
	} else if found, ok := runtimes.NomadAllocation(a.Args); ok {
		a.container.Found = found
		a.container.Published = runtimes.PortMappings(a.RuntimeConfig)
		if len(a.Resolvers) == 0 {
			for _, r := range runtimes.HostResolvers() {
				a.Resolvers = append(a.Resolvers, r.String())
			}
		}
	}
	if len(a.Interfaces) > 0 {
		return nil
	}
	var assigned []netip.Addr
	if a.startSeen && a.container.Source == fromDocker {
		// The container has not run yet, so Docker assigned all of its addresses, including those on overlay networks.
		if assigned, err = globalAddrs(a.NetNS); err != nil {
			return err
		}
	}
	a.Interfaces, err = hostnet.EngineInterfaces(a.NetNS, assigned)
	return err
}

// canPostpone reports whether a starting container needs no rules until Docker connects it to a network. Docker reports
// that only afterwards, so a container with an enforced policy gets its rules now; they cover any later interface.
// Others do not become workloads, because most of them never get a network.
func (h *Handler) canPostpone(c runtimes.Container, r store.Workload) bool {
	if c.NetworkMode != "none" {
		return false
	}
	me := h.identityOf(&candidate{Container: c, row: api.Unprotected{Namespace: r.Namespace, Name: r.Name}})
	snap := h.desired.Snapshot()
	selected := len(snap.Policies.Set.About(me, policy.Ingress)) > 0 || len(snap.Policies.Set.About(me, policy.Egress)) > 0
	enforced := selected && snap.Enforces(me)
	return !enforced
}

// addrs returns the addresses of the container, or none if it has ended.
func (a *attachment) addrs() []netip.Addr {
	addrs, _ := globalAddrs(a.NetNS)
	return addrs
}

// globalAddrs returns the global unicast addresses in the network namespace at path.
func globalAddrs(path string) (out []netip.Addr, err error) {
	err = netns.Enter(path, func() error {
		all, err := net.InterfaceAddrs()
		for _, a := range all {
			if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().IsGlobalUnicast() {
				out = append(out, p.Addr())
			}
		}
		return err
	})
	return out, err
}

// describeByEngine copies the fields that only Docker, Podman and Nomad report to a record.
func describeByEngine(r *store.Workload, c runtimes.Container) {
	if c.Source != fromDocker && c.Source != fromPodman && c.Source != fromNomad {
		return
	}
	if c.Source == fromDocker {
		r.Engine = fromDocker
	}
	if c.Source != fromPodman && len(r.HostResolvers) == 0 && hasRawSockets() { // only once, because the running container can change its resolv.conf
		r.HostResolvers = c.HostResolvers
	}
	r.Published = nil
	for _, p := range c.Published {
		if protocol, err := identity.ParseProtocol(strings.ToUpper(p.Protocol)); err == nil {
			r.Published = append(r.Published, store.PublishedPort{Host: p.Host, Protocol: protocol, Port: p.Port})
		}
	}
}
