package kube

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

func (l *loader) service(o object) error {
	if l.skipsPatch(o) {
		return nil
	}
	var s corev1.Service
	if err := l.decodeNamed(o, &s); err != nil {
		return err
	}
	s.Namespace = cmp.Or(s.Namespace, l.defaultNamespace, corev1.NamespaceDefault)
	key := s.Namespace + "/" + s.Name
	if s.Spec.ClusterIP == "" && len(s.Spec.ClusterIPs) == 0 && s.Spec.Type != corev1.ServiceTypeExternalName {
		l.needsAddr[key] = true
	} else {
		delete(l.needsAddr, key) // an earlier definition may have needed one
	}
	out, invalid := serviceOf(&s)
	l.noteDuplicate(o, key)
	l.services[key] = out
	if l.onService != nil {
		l.onService(&s)
	}
	return o.fieldErrors(key, invalid)
}

// serviceOf reads a Service's virtual addresses and ports.
func serviceOf(s *corev1.Service) (out identity.KubeService, invalid []fieldError) {
	internal := s.Spec.InternalTrafficPolicy
	out = identity.KubeService{
		Namespace:     s.Namespace,
		Name:          s.Name,
		Selector:      identity.Labels(s.Spec.Selector),
		LocalTraffic:  s.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal,
		InternalLocal: internal != nil && *internal == corev1.ServiceInternalTrafficPolicyLocal,
		Affinity:      s.Spec.SessionAffinity == corev1.ServiceAffinityClientIP,
	}
	for _, field := range serviceAddrs(s) {
		a, err := parseAddr(field.ip)
		if err != nil {
			invalid = append(invalid, fieldError{field.path, err})
		} else if !slices.Contains(out.Addrs, a) {
			out.Addrs = append(out.Addrs, a)
			if strings.HasPrefix(field.path, "spec.clusterIP") {
				out.ClusterIPs = append(out.ClusterIPs, a)
			}
		}
	}
	if s.Spec.Type == corev1.ServiceTypeExternalName {
		out.ExternalName = strings.ToLower(strings.TrimSuffix(s.Spec.ExternalName, "."))
	}
	for _, ingress := range s.Status.LoadBalancer.Ingress {
		a, _ := parseAddr(ingress.IP)
		if ingress.Hostname != "" || a.IsValid() && !slices.Contains(out.Addrs, a) {
			out.Balancers = append(out.Balancers, cmp.Or(ingress.Hostname, ingress.IP))
		}
	}
	for i, p := range s.Spec.Ports {
		port, err := servicePort(p)
		if err != nil {
			invalid = append(invalid, fieldError{fmt.Sprintf("spec.ports[%d]", i), err})
		}
		out.Ports = append(out.Ports, port)
	}
	return out, invalid
}

// addrField is an unparsed address and the path of its field.
type addrField struct{ path, ip string }

// serviceAddrs returns every virtual address of a Service. Headless and ExternalName Services have none.
func serviceAddrs(s *corev1.Service) (out []addrField) {
	if s.Spec.Type == corev1.ServiceTypeExternalName {
		return nil
	}
	assigned := func(ip string) bool { return ip != "" && ip != corev1.ClusterIPNone }
	if assigned(s.Spec.ClusterIP) {
		out = append(out, addrField{"spec.clusterIP", s.Spec.ClusterIP})
	}
	for i, ip := range s.Spec.ClusterIPs {
		if assigned(ip) {
			out = append(out, addrField{fmt.Sprintf("spec.clusterIPs[%d]", i), ip})
		}
	}
	for i, ip := range s.Spec.ExternalIPs {
		out = append(out, addrField{fmt.Sprintf("spec.externalIPs[%d]", i), ip})
	}
	for i, ingress := range s.Status.LoadBalancer.Ingress {
		// In mode Proxy, the address belongs to a separate machine and not to this Service.
		proxy := ingress.IPMode != nil && *ingress.IPMode == corev1.LoadBalancerIPModeProxy
		if ingress.IP != "" && !proxy {
			out = append(out, addrField{fmt.Sprintf("status.loadBalancer.ingress[%d].ip", i), ingress.IP})
		}
	}
	return out
}

func servicePort(p corev1.ServicePort) (identity.ServicePort, error) {
	out := identity.ServicePort{Name: p.Name, Port: uint16(p.Port)}
	var err error
	if out.Protocol, err = protocol(p.Protocol); err != nil {
		return out, err
	}
	if err := checkPort(p.Port); err != nil {
		return out, err
	}
	if checkPort(p.NodePort) == nil { // otherwise the cluster has not assigned a node port
		out.NodePort = uint16(p.NodePort)
	}
	switch {
	case p.TargetPort.Type == intstr.String && p.TargetPort.StrVal != "":
		out.TargetName = p.TargetPort.StrVal
	case p.TargetPort.IntVal != 0:
		if err := checkPort(p.TargetPort.IntVal); err != nil {
			return out, fmt.Errorf("targetPort: %w", err)
		}
		out.Target = uint16(p.TargetPort.IntVal)
	default: // targetPort defaults to port
		out.Target = out.Port
	}
	return out, nil
}
