package lint

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// servers lists the workloads at which the rule's ports are resolved: the selected ones for ingress, and the peers for
// egress. known reports whether the list is complete.
func (l *linter) servers(r *rule) (list []*identity.Workload, known bool) {
	if l.view == nil {
		return nil, false
	}
	if r.dir == policy.Ingress {
		list, _ = l.matching(r.subject)
		return list, true
	}
	for _, p := range r.peers {
		switch p.kind {
		case policy.PeerPods:
			matches, _ := l.matching(p.pods)
			list = append(list, matches...)
		case policy.PeerService:
			namespace, name, _ := strings.Cut(p.name, "/")
			list = append(list, l.view.Behind(namespace, name)...)
		default:
			return nil, false
		}
	}
	return list, true
}

// port checks one port of a rule.
func (l *linter) port(r *rule, i int, servers []*identity.Workload, known bool) {
	p := r.ports[i]
	path := r.portPath(i)
	switch {
	case p.name != "" && r.dir == policy.Egress && !slices.ContainsFunc(r.peers, hasNames):
		l.add(r.owner, path+".port", checkNever,
			"port name %q is resolved against the server's container ports, and these peers are not workloads", p.name).
			fix("write the port's number")
	case p.protocol.IsICMP() && l.otherFamily(r, p.protocol):
		l.add(r.owner, path+".protocol", checkNever, "%s does not apply to these peers, which are all in the other address family",
			p.protocol).
			fix("write %s", otherICMP(p.protocol)).replace(p.protocol.String(), otherICMP(p.protocol).String())
	default:
		reported := l.apiServerPort(r, p, path+".port")
		if reported || !known || len(servers) == 0 {
			return
		}
		if p.name != "" {
			l.portName(r, p, path+".port", servers)
		} else {
			l.servicePort(r, r.Ports[i], p, path+".port", servers)
		}
	}
}

// hasNames reports whether a peer can be a workload, whose ports have names.
func hasNames(p peer) bool {
	switch p.kind {
	case policy.PeerDNSName, policy.PeerNodes, policy.PeerAPIServer:
		return false
	case policy.PeerNetwork:
		return p.name != policy.NetworkWorld && p.name != policy.NetworkMetadata
	}
	return true
}

func otherICMP(p identity.Protocol) identity.Protocol {
	if p == identity.ICMP {
		return identity.ICMPv6
	}
	return identity.ICMP
}

// otherFamily reports whether all peers are blocks outside the address family of an ICMP version.
func (l *linter) otherFamily(r *rule, icmp identity.Protocol) bool {
	wantIPv4 := icmp == identity.ICMP
	inFamily := func(block netip.Prefix) bool { return block.Addr().Is4() == wantIPv4 }
	for _, p := range r.peers {
		if p.kind != policy.PeerIPBlock || slices.ContainsFunc(p.ranges, inFamily) {
			return false
		}
	}
	return true
}

var portProtocols = []identity.Protocol{identity.TCP, identity.UDP, identity.SCTP}

// namesForAllProtocols reports whether the rule has a port name for each protocol. ClusterNetworkPolicy and Calico can
// name a port without a protocol, which is read in this way.
func (r *rule) namesForAllProtocols(name string) bool {
	for _, protocol := range portProtocols {
		if !slices.ContainsFunc(r.ports, func(p ports) bool { return p.name == name && p.protocol == protocol }) {
			return false
		}
	}
	return true
}

// portName reports a port name that no server declares.
func (l *linter) portName(r *rule, p ports, path string, servers []*identity.Workload) {
	anyProtocol := r.namesForAllProtocols(p.name)
	if anyProtocol && p.protocol != identity.TCP {
		return // report the name once, not for each protocol
	}
	var names []string
	otherProtocols := map[identity.Protocol]bool{}
	for _, w := range servers {
		for _, c := range w.Ports {
			protocolMatches := anyProtocol || c.Protocol == p.protocol
			switch {
			case c.Name == p.name && protocolMatches:
				return
			case c.Name == p.name:
				otherProtocols[c.Protocol] = true
			case protocolMatches && c.Name != "" && !slices.Contains(names, c.Name):
				names = append(names, c.Name)
			}
		}
	}
	slices.Sort(names)
	noun := p.protocol.String() + " port"
	if anyProtocol {
		noun = "port"
	}
	f := l.add(r.owner, path, checkPortName, "no matching workload has a %s named %q", noun, p.name)
	near := policy.Nearest(p.name, names)
	for _, protocol := range portProtocols {
		if otherProtocols[protocol] {
			f.fix("%q is a %s port there: write protocol: %s", p.name, protocol, protocol)
			return
		}
	}
	switch {
	case near != "":
		f.fix("write %s", near).replace(p.name, near)
	case len(names) > 0:
		f.fix("available names are %s", firstFew(names))
	default:
		f.fix("give the container port a name, or write the port's number")
	}
}

// servicePort reports a port that no server declares, but that their Service maps to another port.
func (l *linter) servicePort(r *rule, x policy.Port, p ports, path string, servers []*identity.Workload) {
	if x.Port == nil || x.Port.Type != intstr.Int || x.EndPort != nil || !p.protocol.HasPorts() {
		return
	}
	isPort := func(c identity.ContainerPort) bool { return c.Protocol == p.protocol && int32(c.Port) == p.low }
	for _, w := range servers {
		if slices.ContainsFunc(w.Ports, isPort) {
			return
		}
	}
	for _, key := range l.view.VIPKeys() {
		if key.Protocol != p.protocol || int32(key.Port) != p.low {
			continue
		}
		targets := l.otherTargetPorts(key, servers)
		if len(targets) == 0 {
			continue
		}
		service := l.view.ServiceAt(key)
		f := l.add(r.owner, path, checkServicePort, "%d is the port of Service %s; its pods listen on %s",
			p.low, service, strings.Join(targets, ", "))
		f.Service = service
		f.fix("write port: %s", targets[0])
		if len(targets) == 1 {
			f.replace(fmt.Sprint(p.low), targets[0])
		}
		return
	}
}

// otherTargetPorts lists the ports on which servers back a Service port, except for that port's own number.
func (l *linter) otherTargetPorts(key identity.VIPKey, servers []*identity.Workload) (targets []string) {
	for _, b := range l.view.Backends(key) {
		if b.Port != key.Port && slices.Contains(servers, b.Workload) {
			targets = append(targets, fmt.Sprint(b.Port))
		}
	}
	slices.Sort(targets)
	return slices.Compact(targets)
}
