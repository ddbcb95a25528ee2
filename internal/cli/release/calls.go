package release

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/routes"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/allow"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// dependency is a call that must be allowed on at least one of its ports.
type dependency struct {
	client, server *identity.Workload
	ports          []identity.ContainerPort
	morePorts      bool // the server may listen on ports that it does not declare
	reason         string
}

func (d *dependency) call(port identity.ContainerPort) allow.Call {
	return allow.Call{Client: d.client, Server: d.server, Protocol: port.Protocol, Port: port.Port}
}

// references returns the dependencies on the Services that pods name.
func (s *state) references(pods []corev1.Pod) (out []dependency) {
	for _, ref := range declared.References(pods, s.view, nil) {
		reason := "Its environment or arguments name " + ref.Service.Name + "."
		out = append(out, s.through(ref, reason)...)
	}
	return out
}

// through returns a dependency on each service behind the Service of a reference. DNS needs no rule.
func (s *state) through(ref declared.Reference, reason string) (out []dependency) {
	front := s.view.KubeService(ref.Service)
	clients := s.workloads[ref.Client]
	if front == nil || len(clients) == 0 || clients[0].HostNetwork || ref.Port == identity.DNSPort {
		return nil
	}
	seen := map[identity.Service]bool{ref.Client: true}
	for _, server := range s.view.Behind(front.Namespace, front.Name) {
		if seen[server.Service] || server.HostNetwork {
			continue
		}
		seen[server.Service] = true
		ofCompose := front.Selector[serviceLabel] != ""
		d := dependency{
			client:    clients[0],
			server:    server,
			ports:     targetPorts(front, server, ref.Port),
			morePorts: ref.Port == 0 && ofCompose,
			reason:    reason,
		}
		if len(d.ports) > 0 || d.morePorts {
			out = append(out, d)
		}
	}
	return out
}

// targetPorts returns the ports of a server to which a port of its Service leads. A servicePort of 0 stands for all ports.
func targetPorts(front *identity.KubeService, server *identity.Workload, servicePort uint16) (out []identity.ContainerPort) {
	for _, p := range front.Ports {
		wanted := servicePort == 0 || servicePort == p.Port
		if !wanted || p.Port == identity.DNSPort {
			continue
		}
		port := identity.ContainerPort{Protocol: cmp.Or(p.Protocol, identity.TCP), Port: cmp.Or(p.Target, p.Port)}
		if p.TargetName != "" {
			port.Port = server.PortNamed(p.TargetName, port.Protocol)
		}
		if port.Port != 0 {
			out = append(out, port)
		}
	}
	return out
}

// dependsOn returns the dependencies in the depends_on fields of a project. It omits those whose client and server already
// have a dependency in known.
func (s *state) dependsOn(p *project, namespace string, known []dependency) (out []dependency) {
	type ends struct{ client, server identity.Service }
	named := map[ends]bool{}
	for _, d := range known {
		named[ends{d.client.Service, d.server.Service}] = true
	}
	for _, name := range slices.Sorted(maps.Keys(p.Services)) {
		service := p.Services[name]
		pod := p.pod(name, namespace)
		for _, needed := range service.needs() {
			ref := declared.Reference{
				Client:  kube.Workload(&pod, nil).Service,
				Service: identity.Service{Namespace: namespace, Name: needed},
			}
			out = append(out, s.through(ref, "Its depends_on names "+needed+".")...)
		}
	}
	return slices.DeleteFunc(out, func(d dependency) bool { return named[ends{d.client.Service, d.server.Service}] })
}

// routed returns the dependencies of the routes of a release, and notes on those that cannot be checked.
func (s *state) routed(w *World, objects []routes.Object) (out []dependency, notes []string) {
	table := routes.New(slices.Concat(w.routes, objects), s.view, nil)
	table.Known = w.controllers
	for i := range objects {
		if !objects[i].IsRoute() {
			continue
		}
		for _, r := range table.Of(&objects[i]) {
			if r.Controller == nil {
				notes = append(notes, r.UnknownController())
				continue
			}
			reason := "Declared by the " + r.Object.String() + "."
			for _, b := range r.Backends {
				if b.Port == 0 {
					notes = append(notes, fmt.Sprintf("the %s is not fully checked, because the Service %s is not known",
						r.Object, b.Service))
					continue
				}
				ports := []identity.ContainerPort{{Protocol: b.Protocol, Port: b.Port}}
				out = append(out, dependency{client: r.Controller, server: b.Server, ports: ports, reason: reason})
			}
		}
	}
	return out, notes
}

// portsInRules returns the single ports that the policies of a workload allow in one direction.
func (s *state) portsInRules(w *identity.Workload, d policy.Direction) (out []identity.ContainerPort) {
	for _, p := range s.own(w, d) {
		for _, rule := range p.Rules(d) {
			for _, port := range rule.Ports {
				isNumber := port.Port != nil && port.Port.IntVal != 0 && port.EndPort == nil
				if !isNumber || rule.Action != policy.ActionAllow {
					continue
				}
				allowed := identity.ContainerPort{Protocol: cmp.Or(port.Protocol, identity.TCP), Port: uint16(port.Port.IntVal)}
				if !slices.Contains(out, allowed) {
					out = append(out, allowed)
				}
			}
		}
	}
	return out
}
