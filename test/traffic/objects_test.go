package traffic

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

const podPort, servicePort = 8080, 80

var nodes = []string{"n1", "n2"}

// objects are the Kubernetes objects of namespace shop.
type objects struct {
	pods     []*pod
	services []*service
}

type pod struct {
	name, app, track string
	node, number     int
	hostNetwork      bool
	unready, deleted bool
}

// service selects the pods of an app, or has one pod as its endpoint.
type service struct {
	name, app string
	number    int
	endpoint  *pod
	deleted   bool
}

func address(v6 bool, block, node, number int) netip.Addr {
	if v6 {
		return netip.MustParseAddr(fmt.Sprintf("fd00:%d:%d::%d", block, node, number))
	}
	return netip.AddrFrom4([4]byte{10, byte(block), byte(node), byte(number)})
}

func (p *pod) addr(v6 bool) netip.AddrPort {
	if p.hostNetwork {
		return netip.AddrPortFrom(address(v6, 7, p.node, p.number), podPort)
	}
	return netip.AddrPortFrom(address(v6, 9, p.node, p.number), podPort)
}

func (s *service) addr(v6 bool) netip.AddrPort {
	return netip.AddrPortFrom(address(v6, 96, 0, s.number), servicePort)
}

func (o *objects) pod(name string) *pod {
	return o.pods[slices.IndexFunc(o.pods, func(p *pod) bool { return p.name == name })]
}

// backends lists the pods to which the proxy sends a Service's connections.
func (o *objects) backends(s *service) (out []string) {
	for _, p := range o.pods {
		if !p.deleted && !p.unready && (p.app == s.app || p == s.endpoint) {
			out = append(out, p.name)
		}
	}
	return out
}

func (o *objects) manifests() string {
	var docs []string
	add := func(format string, args ...any) { docs = append(docs, fmt.Sprintf(format, args...)) }
	for _, p := range o.pods {
		if p.deleted {
			continue
		}
		add(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: shop, labels: {app: %s, track: %s}},
 spec: {nodeName: n%d, hostNetwork: %t, containers: [{ports: [{containerPort: 8080}, {containerPort: 8080, protocol: UDP}]}]},
 status: {podIPs: [{ip: %q}, {ip: %q}], conditions: [{type: Ready, status: %q}]}}`,
			p.name, p.app, p.track, p.node, p.hostNetwork, p.addr(false).Addr(), p.addr(true).Addr(), map[bool]string{false: "True", true: "False"}[p.unready])
	}
	for _, s := range o.services {
		if s.deleted {
			continue
		}
		selector := ""
		if s.app != "" {
			selector = "app: " + s.app
		}
		add(`{apiVersion: v1, kind: Service, metadata: {name: %s, namespace: shop}, spec: {clusterIPs: [%q, %q], selector: {%s},
 ports: [{name: tcp, port: 80, targetPort: 8080}, {name: udp, port: 80, targetPort: 8080, protocol: UDP}]}}`,
			s.name, s.addr(false).Addr(), s.addr(true).Addr(), selector)
		if s.endpoint == nil || len(o.backends(s)) == 0 {
			continue
		}
		for _, version := range []int{4, 6} {
			add(`{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, addressType: IPv%[2]d, endpoints: [{addresses: [%[3]q]}],
 metadata: {name: %[1]s-%[2]d, namespace: shop, labels: {kubernetes.io/service-name: %[1]s}},
 ports: [{name: tcp, port: 8080}, {name: udp, port: 8080, protocol: UDP}]}`, s.name, version, s.endpoint.addr(version == 6).Addr())
		}
	}
	return strings.Join(docs, "\n---\n")
}
