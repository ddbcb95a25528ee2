package kube

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// serviceNameLabel names the Service that an EndpointSlice belongs to.
const serviceNameLabel = "kubernetes.io/service-name"

// endpoints is an Endpoints object or an EndpointSlice, which lists the backends of a Service
// without a selector. One type can decode both, because their fields do not overlap.
type endpoints struct {
	metav1.ObjectMeta `json:"metadata"`
	Subsets           []struct {
		Addresses []struct {
			IP string `json:"ip"`
		} `json:"addresses"`
		Ports []corev1.EndpointPort `json:"ports"`
	} `json:"subsets"`
	AddressType string `json:"addressType"`
	Endpoints   []struct {
		Addresses []string `json:"addresses"`
	} `json:"endpoints"`
	Ports []corev1.EndpointPort `json:"ports"`
}

func (l *loader) endpoints(o object) error {
	var e endpoints
	if err := l.decode(o, &e); err != nil {
		return err
	}
	name := e.Name
	if o.kind == "EndpointSlice" {
		name = e.Labels[serviceNameLabel]
	}
	if name == "" || e.AddressType == "FQDN" {
		return nil // it belongs to no Service, or has names instead of addresses
	}
	e.Namespace = cmp.Or(e.Namespace, l.defaultNamespace, corev1.NamespaceDefault)
	key := e.Namespace + "/" + name
	list, invalid := e.list()
	for _, x := range list {
		if !slices.Contains(l.backends[key], x) {
			l.backends[key] = append(l.backends[key], x)
		}
	}
	return o.fieldErrors(e.Namespace+"/"+e.Name, invalid)
}

// list returns each combination of an address and a port.
func (e *endpoints) list() (out []identity.Endpoint, invalid []fieldError) {
	add := func(path, ip string, ports []corev1.EndpointPort) {
		a, err := parseAddr(ip)
		if err != nil {
			invalid = append(invalid, fieldError{path, err})
			return
		}
		for _, p := range ports {
			proto, err := protocol(p.Protocol)
			if err != nil || checkPort(p.Port) != nil {
				continue // skip unsupported protocols, and entries for all ports
			}
			out = append(out, identity.Endpoint{Addr: a, PortName: p.Name, Protocol: proto, Port: uint16(p.Port)})
		}
	}
	for i, s := range e.Subsets {
		for j, a := range s.Addresses {
			add(fmt.Sprintf("subsets[%d].addresses[%d].ip", i, j), a.IP, s.Ports)
		}
	}
	for i, s := range e.Endpoints {
		for j, ip := range s.Addresses {
			add(fmt.Sprintf("endpoints[%d].addresses[%d]", i, j), ip, e.Ports)
		}
	}
	return out, invalid
}
