package lint

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/explain"
)

func (l *linter) addressGroup(r *rule, path, name string) {
	if slices.Contains(l.groups, name) {
		return
	}
	f := l.add(r.owner, path+".addressGroup", checkGroup, "AddressGroup %s does not exist, so the peer matches nothing", name).
		fix("add the AddressGroup")
	if near := policy.Nearest(name, l.groups); near != "" {
		f.fix("write %s", near).replace(name, near)
	}
}

// serviceEndpoints reports a Service that has neither a selector nor endpoints, such as an ExternalName.
func (l *linter) serviceEndpoints(r *rule, path, name string) {
	namespace, short, _ := strings.Cut(name, "/")
	isEmpty := func(s identity.KubeService) bool {
		return s.Name == short && s.Namespace == namespace && len(s.Selector)+len(s.Endpoints) == 0
	}
	if slices.ContainsFunc(l.view.Services, isEmpty) {
		l.add(r.owner, path+".service", checkNobody, "Service %s has no selector and no known endpoints", name).
			fix("add its EndpointSlice to the inventory, or use dnsName for an ExternalName Service")
	}
}

// apiServerPort reports a rule that names the port of the API server's Service instead of the port
// on which the API server listens. It returns true if it added a finding.
func (l *linter) apiServerPort(r *rule, p ports, path string) bool {
	const servicePort = 443
	if l.view == nil || r.dir != policy.Egress || p.low != servicePort {
		return false
	}
	isOtherPeer := func(x peer) bool {
		isAPIService := x.kind == policy.PeerService && x.name == "default/kubernetes"
		return x.kind != policy.PeerAPIServer && !isAPIService
	}
	if slices.ContainsFunc(r.peers, isOtherPeer) {
		return false
	}
	for _, e := range l.view.APIServer() {
		if !singlePort(e.Protocol, int32(e.Port)).within(r.ports) {
			f := l.add(r.owner, path, checkServicePort, "%d is the port of Service default/kubernetes; the API server listens on %d",
				p.low, e.Port)
			f.Service = "default/kubernetes"
			f.fix("write port: %d", e.Port).replace(fmt.Sprint(p.low), fmt.Sprint(e.Port))
			return true
		}
	}
	return false
}

// recorded reports observed connections to nodes and the API server that are denied although a rule
// allows the world on their port.
func (l *linter) recorded(s *policy.Set) {
	if l.view == nil {
		return
	}
	for _, c := range l.options.Recorded {
		client := c.Client.Workload
		server := c.Server.Addr
		peer, host := explain.HostPeer(l.view, server, c.Port)
		if client == nil || !host {
			continue
		}
		if d := s.EvaluateSide(l.view, c, policy.Egress); d.Verdict == policy.Allow {
			continue
		}
		port := policy.PortNumber(c.Protocol, c.Port)
		fix := "nodes: {}"
		if peer.APIServer {
			fix = "apiServer: true"
		}
		for _, r := range l.rules {
			i := slices.IndexFunc(r.Peers, func(x policy.Peer) bool { return x.Network == policy.NetworkWorld })
			if i >= 0 && r.peers[i].narrowed && r.subject.match(client) && readPort(port).within(r.ports) {
				l.add(r.owner, r.peerPath(i), checkWorld,
					"the recorded call %s → %s %s is denied: world excludes nodes and the API server",
					client.Service, l.view.Peer(server), port).
					fix("add an egress rule to {%s} on %s", fix, port)
			}
		}
	}
}

// selectsHosts reports whether a peer selects the namespace by which OpenShift's policies select
// the nodes.
func (l *linter) selectsHosts(r *rule, p peer) bool {
	if l.view == nil || l.view.HostNamespace() == nil || r.dir != policy.Ingress {
		return false
	}
	return p.pods.own.matchesAll() && p.pods.namespaces.matches(l.view.HostNamespace())
}
