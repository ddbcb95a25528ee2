package release

import (
	"cmp"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/kube"
)

// lookups returns the dependencies on the resolvers that are workloads too. named has the calls to the hosts that the
// workloads name.
func (c *checker) lookups(named []dependency) []dependency {
	callsInside, callsOutside := map[identity.Service]bool{}, c.world.callersOfNames()
	for _, d := range named {
		if client := d.ends.Client; client != nil && !d.hint {
			callsInside[client.Service] = callsInside[client.Service] || d.ends.Server != nil
			callsOutside[client.Service] = callsOutside[client.Service] || d.ends.Outside.Peer.DNSName != ""
		}
	}

	// Docker itself resolves the names of containers.
	out := c.containerLookups(callsOutside)
	fronts := slices.DeleteFunc(slices.Clone(c.after.view.Services), func(s identity.KubeService) bool { return dnsPortOf(&s) == nil })
	for i := range c.release.pods {
		pod := &c.release.pods[i]
		if client := kube.Workload(pod, nil).Service; callsInside[client] || callsOutside[client] {
			out = append(out, c.after.podLookups(pod, client, fronts)...)
		}
	}
	return out
}

// callersOfNames returns the services that were seen to call an outside host by its name, and still may.
func (w *World) callersOfNames() map[identity.Service]bool {
	out := map[identity.Service]bool{}
	for _, e := range w.observed {
		client, err := identity.ParseService(e.Client)
		wasAllowed := e.Count > 0 && e.Verdict != api.VerdictDeny
		if err == nil && len(e.Names) > 0 && wasAllowed {
			out[client] = true
		}
	}
	return out
}

// containerLookups returns the dependencies of containers on the containers that their "dns" setting names.
func (c *checker) containerLookups(needsNames map[identity.Service]bool) (out []dependency) {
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
				d.hint = existed && !c.before.satisfies(old) && !needsNames[container.Service] || c.after.satisfies(overUDP)
				out = append(out, d)
			}
		}
	}
	return out
}

// upstreams returns the queries of the release's DNS servers that pass only while their containers keep their resolvers.
// They are facts if the "dns" setting names others, and hints if the input does not show the resolvers.
func (c *checker) upstreams() (out []dependency) {
	for _, query := range c.world.upstreams {
		client, _ := identity.ParseService(query.Client)
		server, _ := identity.ParseService(query.Server)
		addr, _ := netip.ParseAddr(query.Server)
		protocol, err := identity.ParseProtocol(query.Protocol)
		if err != nil || !slices.Contains(c.deployed, client) || len(c.after.workloads[client]) == 0 {
			continue
		}

		d := dependency{ports: on(protocol, query.Port), reason: "It is an upstream, and passes only while it is a resolver of the container."}
		d.ends.Client = c.after.workloads[client][0]
		switch {
		case addr.IsValid():
			d.ends.Outside = declared.Block(identity.Single(addr))
		case len(c.after.workloads[server]) > 0:
			d.ends.Server = c.after.workloads[server][0]
		default:
			continue
		}

		var resolvers []string
		for _, container := range c.release.containers {
			if container.Service == client {
				resolvers = container.Resolvers
			}
		}
		stays := func(a string) bool { return a == query.Server || d.ends.Server != nil && c.serviceAt(a) == server }
		if !slices.ContainsFunc(resolvers, stays) {
			d.hint = len(resolvers) == 0
			out = append(out, d)
		}
	}
	return out
}

// podLookups returns the dependencies of a pod on the pods behind those of some DNS Services that it queries.
func (s *state) podLookups(pod *corev1.Pod, client identity.Service, fronts []identity.KubeService) (out []dependency) {
	for i := range fronts {
		front, port := &fronts[i], dnsPortOf(&fronts[i])
		if !queries(pod, front) {
			continue
		}
		for _, w := range s.view.Behind(front.Namespace, front.Name) {
			target := cmp.Or(port.Target, port.Port)
			if port.TargetName != "" {
				target = w.PortNamed(port.TargetName, identity.UDP)
			}
			if d, known := s.lookup(client, w.Service, identity.UDP); known && target != 0 && !w.HostNetwork {
				d.ports = on(identity.UDP, target)
				d.reason = "The client resolves names through the Service " + front.Name + "."
				out = append(out, d)
			}
		}
	}
	return out
}

// dnsPortOf returns the port on which a Service takes queries over UDP, or nil.
func dnsPortOf(s *identity.KubeService) *identity.ServicePort {
	for i, p := range s.Ports {
		if p.Port == identity.DNSPort && p.Protocol == identity.UDP {
			return &s.Ports[i]
		}
	}
	return nil
}

// queries reports whether a Service is a resolver of a pod.
func queries(pod *corev1.Pod, front *identity.KubeService) bool {
	if p := pod.Spec.DNSPolicy; p != corev1.DNSNone && p != corev1.DNSDefault && front.IsClusterDNS() {
		return true
	}
	isConfigured := func(a netip.Addr) bool { return slices.Contains(pod.Spec.DNSConfig.Nameservers, a.String()) }
	return pod.Spec.DNSConfig != nil && slices.ContainsFunc(front.Addrs, isConfigured)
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
