package flow

import (
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// minSharedPeers is the minimum number of peers of a shared service.
const minSharedPeers = 5

// sharedServices are the services that any new service will also talk to: resolvers, metrics scrapers, ingress
// controllers and trace collectors.
type sharedServices struct {
	servers map[servicePort]bool // ports that most clients call
	clients map[identity.Service]bool
}

// servicePort is one port of one service.
type servicePort struct {
	service identity.Service
	ports
}

// findShared finds servers that more than half of all clients call, and clients that call more than half of all
// servers. Such a client must also call another namespace, so that the front end of one application does not qualify.
func (s *suggester) findShared() {
	callers, calls, elsewhere := map[servicePort]set{}, map[identity.Service]set{}, map[identity.Service]bool{}
	servers := 0
	for svc, edges := range s.in {
		if s.resolverPorts(svc) != nil {
			continue // resolvers are open to all pods anyway
		}
		called := false
		for _, e := range edges {
			client := e.Client.Service
			if e.Client.Kind == identity.Pod && client != svc {
				d := servicePort{svc, ports{e.Protocol, e.Port}}
				callers[d], calls[client] = callers[d].with(client), calls[client].with(svc)
				called, elsewhere[client] = true, elsewhere[client] || client.Namespace != svc.Namespace
			}
		}
		if called {
			servers++
		}
	}
	most := func(n, of int) bool { return n >= minSharedPeers && 2*n > of }
	s.sharedServices = sharedServices{servers: map[servicePort]bool{}, clients: map[identity.Service]bool{}}
	for d, by := range callers {
		s.servers[d] = most(len(by), len(calls))
	}
	for client, to := range calls {
		s.clients[client] = elsewhere[client] && most(len(to), servers)
	}
}

type set map[identity.Service]bool

func (s set) with(svc identity.Service) set {
	if s == nil {
		s = set{}
	}
	s[svc] = true
	return s
}

// isShared reports whether an edge belongs to a shared service: a server that most services call, or a client that
// calls most services.
func (s *suggester) isShared(e *Edge, dir policy.Direction) bool {
	if dir == policy.Ingress {
		return s.servers[servicePort{e.Server.Service, ports{e.Protocol, e.Port}}]
	}
	return s.clients[e.Client.Service]
}

// resolverPorts returns the ports on which a service answers the cluster's DNS queries.
func (s *suggester) resolverPorts(svc identity.Service) (out []ports) {
	for _, protocol := range []identity.Protocol{identity.TCP, identity.UDP} {
		for _, a := range s.view.KnownResolvers() {
			for _, b := range s.view.Backends(identity.VIPKey{Addr: a, Protocol: protocol, Port: 53}) {
				if b.Workload.Service == svc {
					out = append(out, ports{protocol, b.Port})
				}
			}
		}
		for _, w := range s.members[svc] {
			if s.resolves(w) {
				out = append(out, ports{protocol, 53})
			}
		}
	}
	return out
}
