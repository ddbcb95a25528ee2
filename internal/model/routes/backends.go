package routes

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Backend is a port of the workloads of one service to which a route leads. It is incomplete while the Service or its
// pods do not exist.
type Backend struct {
	Service  identity.Service   // the namespace and name of the Service object
	Server   *identity.Workload // one of the workloads, or else a stand-in with the labels that the Service selects
	Protocol identity.Protocol
	Port     uint16 // of the workloads; 0 if it is not known yet
	Exists   bool   // Server is not a stand-in
}

// servicePort is a backend as a route names it.
type servicePort struct {
	service identity.Service
	number  uint16
	name    string
}

func (t *Table) backends(o *Object) (out []Backend, skipped []string) {
	protocol := identity.TCP
	if o.Kind == "UDPRoute" {
		protocol = identity.UDP
	}
	ports, skipped := t.servicePorts(o)
	for _, named := range ports {
		for _, b := range t.resolve(named, protocol) {
			same := func(other Backend) bool { return other.Server.Service == b.Server.Service && other.Port == b.Port }
			if !slices.ContainsFunc(out, same) {
				out = append(out, b)
			}
		}
	}
	return out, skipped
}

// servicePorts returns the Services of a route, and why it omits other backends.
func (t *Table) servicePorts(o *Object) (out []servicePort, skipped []string) {
	ingress := func(b ingressBackend) {
		if s := b.Service; s.Name != "" {
			out = append(out, servicePort{identity.Service{Namespace: o.Metadata.Namespace, Name: s.Name}, s.Port.Number, s.Port.Name})
		}
	}
	gateway := func(ref reference) {
		s := identity.Service{Namespace: cmp.Or(ref.Namespace, o.Metadata.Namespace), Name: ref.Name}
		isService := ref.Group == "" && (ref.Kind == "" || ref.Kind == "Service")
		switch {
		case ref.Name == "":
		case !isService:
			skipped = append(skipped, "its backend "+s.String()+" is a "+ref.Kind+", which is not read")
		case !t.granted(o, s):
			skipped = append(skipped, "its backend "+s.String()+" needs a ReferenceGrant, which is not in the input")
		default:
			out = append(out, servicePort{service: s, number: ref.Port})
		}
	}
	ingress(o.Spec.DefaultBackend)
	for _, r := range o.Spec.Rules {
		for _, path := range r.HTTP.Paths {
			ingress(path.Backend)
		}
		for _, ref := range r.BackendRefs {
			gateway(ref)
			for _, filter := range ref.Filters {
				gateway(filter.RequestMirror.BackendRef)
			}
		}
		for _, filter := range r.Filters {
			gateway(filter.RequestMirror.BackendRef)
		}
	}
	return out, skipped
}

// granted reports whether a route may refer to a Service. Another namespace must consent with a ReferenceGrant.
func (t *Table) granted(route *Object, s identity.Service) bool {
	from := func(r reference) bool {
		return r.Group == GatewayGroup && r.Kind == route.Kind && r.Namespace == route.Metadata.Namespace
	}
	to := func(r reference) bool {
		return r.Group == "" && r.Kind == "Service" && (r.Name == "" || r.Name == s.Name)
	}
	if s.Namespace == route.Metadata.Namespace {
		return true
	}
	return slices.ContainsFunc(t.grants, func(g *Object) bool {
		return g.Metadata.Namespace == s.Namespace && slices.ContainsFunc(g.Spec.From, from) && slices.ContainsFunc(g.Spec.To, to)
	})
}

// resolve returns the backends behind a port of a Service. It returns nothing for a Service without a selector or
// without the port, and omits host-network workloads.
func (t *Table) resolve(named servicePort, protocol identity.Protocol) (out []Backend) {
	s := t.view.KubeService(named.service)
	if s == nil {
		return []Backend{{Service: named.service, Server: t.standIn(named.service, nil), Protocol: protocol}}
	}
	i := slices.IndexFunc(s.Ports, func(p identity.ServicePort) bool {
		sameName := named.name != "" && p.Name == named.name
		return cmp.Or(p.Protocol, identity.TCP) == protocol && (p.Port == named.number || sameName)
	})
	if i < 0 || len(s.Selector) == 0 {
		return nil
	}
	backend := func(w *identity.Workload, exists bool) Backend {
		port := cmp.Or(s.Ports[i].Target, s.Ports[i].Port)
		if name := s.Ports[i].TargetName; name != "" {
			port = w.PortNamed(name, protocol)
		}
		return Backend{Service: named.service, Server: w, Protocol: protocol, Port: port, Exists: exists}
	}
	selected := t.view.Behind(s.Namespace, s.Name)
	if len(selected) == 0 { // its pods may be pending
		selected = slices.DeleteFunc(slices.Clone(t.view.In(s.Namespace)), func(w *identity.Workload) bool { return !s.Selects(w) })
	}
	if len(selected) == 0 {
		return []Backend{backend(t.standIn(named.service, s), false)}
	}
	for _, w := range selected {
		if b := backend(w, true); b.Port != 0 && !w.HostNetwork {
			out = append(out, b)
		}
	}
	return out
}

// standIn describes the future pods of a Service, which is nil if it does not exist yet.
func (t *Table) standIn(name identity.Service, s *identity.KubeService) *identity.Workload {
	if w := t.view.StandIn(name); w != nil && (s == nil || s.Selects(w)) {
		return w
	}
	w := &identity.Workload{
		ID: "stand-in:" + name.String(), Namespace: name.Namespace, Name: name.Name, Service: name,
		NamespaceLabels: identity.Labels{corev1.LabelMetadataName: name.Namespace},
	}
	if s != nil {
		w.Labels = s.Selector
	}
	if others := t.view.In(name.Namespace); len(others) > 0 {
		w.NamespaceLabels = others[0].NamespaceLabels
	}
	return w
}
