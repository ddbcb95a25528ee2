package routes

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

const (
	gatewayLabel  = "gateway.networking.k8s.io/gateway-name" // on the pods that are deployed for a Gateway
	nameLabel     = "app.kubernetes.io/name"
	instanceLabel = "app.kubernetes.io/instance"
)

// candidates has one workload of each service that may be a controller.
type candidates map[identity.Service]*identity.Workload

func (c candidates) add(workloads ...*identity.Workload) {
	for _, w := range workloads {
		if c[w.Service] == nil && w.IsRunning() && !w.HostNetwork {
			c[w.Service] = w
		}
	}
}

// only returns the single candidate, or nil.
func (c candidates) only() *identity.Workload {
	if len(c) != 1 {
		return nil
	}
	return slices.Collect(maps.Values(c))[0]
}

// ClientAnnotation is the user's answer to who calls the backends: a service as NAMESPACE/NAME, or a list of CIDR blocks.
// It belongs on an IngressClass, GatewayClass or Gateway. A route can name only blocks.
const ClientAnnotation = "bulkhead.dev/route-client"

// client is the caller of a parent's backends. At most one field is set.
type client struct {
	controller *identity.Workload
	outside    []netip.Prefix
	likely     *identity.Workload
}

func (c client) String() string {
	if c.controller != nil {
		return c.controller.Service.String()
	}
	var blocks []string
	for _, p := range c.outside {
		blocks = append(blocks, p.String())
	}
	return strings.Join(blocks, ",")
}

// parseClient reads a value of [ClientAnnotation]. The result is zero if it is invalid or its service does not run.
func (t *Table) parseClient(text string) (out client) {
	for item := range strings.SplitSeq(text, ",") {
		p, err := netip.ParsePrefix(strings.TrimSpace(item))
		if err != nil {
			service, _ := identity.ParseService(text)
			named := candidates{}
			named.add(t.workloadsOf(service)...)
			return client{controller: named.only()}
		}
		out.outside = append(out.outside, p)
	}
	return out
}

func (t *Table) client(p parent) client {
	c, found := t.clients[p]
	if !found {
		c = t.findClient(p)
		t.clients[p] = c
	}
	return c
}

func (t *Table) findClient(p parent) client {
	object := cmp.Or(t.objects[p.String()], &Object{})
	class := object
	if p.kind == "Gateway" {
		class = cmp.Or(t.objects[parent{kind: "GatewayClass", name: object.Spec.GatewayClassName}.String()], &Object{})
	}
	if answer := cmp.Or(object.Metadata.Annotations.Client, class.Metadata.Annotations.Client, t.Known[p.String()]); answer != "" {
		return t.parseClient(answer)
	}

	// The pods that were installed with a class may only configure the proxy, and a scraper also calls pods by address.
	// Each is a hint, but pods of the class that were seen calling its backends are a fact.
	installed := t.installedWith(class)
	calling := t.callingBackends(p)

	// The first fact that names any services provides the candidates, and each later one narrows them.
	var remaining candidates
	for _, named := range []candidates{t.labelledWith(p), t.atAddressOf(p), intersect(installed, calling)} {
		if len(remaining) == 0 {
			remaining = named
		} else if both := intersect(remaining, named); len(both) > 0 {
			remaining = both
		}
	}
	if w := cmp.Or(remaining.only(), intersect(remaining, calling).only()); w != nil {
		return client{controller: w}
	}
	return client{likely: cmp.Or(calling.only(), installed.only())}
}

func intersect(a, b candidates) candidates {
	out := maps.Clone(a)
	maps.DeleteFunc(out, func(s identity.Service, _ *identity.Workload) bool { return b[s] == nil })
	return out
}

func (t *Table) workloadsOf(s identity.Service) []*identity.Workload {
	return slices.DeleteFunc(slices.Clone(t.view.In(s.Namespace)), func(w *identity.Workload) bool { return w.Service != s })
}

// labelledWith returns the services in the namespace of a Gateway whose pods carry its name.
func (t *Table) labelledWith(p parent) candidates {
	out := candidates{}
	for _, w := range t.view.In(p.namespace) {
		if p.kind == "Gateway" && p.name != "" && w.Labels[gatewayLabel] == p.name {
			out.add(w)
		}
	}
	return out
}

// atAddressOf returns the services behind the addresses and host names that the controller has written into the status.
func (t *Table) atAddressOf(p parent) candidates {
	served := t.children[p]
	if o := t.objects[p.String()]; o != nil {
		served = append(slices.Clip(served), o)
	}
	addrs := map[netip.Addr]bool{}
	names := map[string]bool{}
	for _, o := range served {
		for _, text := range o.addresses() {
			name, _, _ := strings.Cut(text, ".svc.")
			names[name] = true
			if a, err := netip.ParseAddr(text); err == nil {
				addrs[a] = true
			}
		}
	}

	out := candidates{}
	for _, s := range t.view.Services {
		byName := names[s.Name+"."+s.Namespace] || slices.ContainsFunc(s.Balancers, func(name string) bool { return names[name] })
		if byName || slices.ContainsFunc(s.Addrs, func(a netip.Addr) bool { return addrs[a] }) {
			out.add(t.view.Behind(s.Namespace, s.Name)...)
		}
	}
	return out
}

// installedWith returns the services that have the name and instance labels of a class.
func (t *Table) installedWith(class *Object) candidates {
	labels := class.Metadata.Labels
	out := candidates{}
	for _, w := range t.view.Workloads {
		if labels[nameLabel] != "" && w.Labels[nameLabel] == labels[nameLabel] && w.Labels[instanceLabel] == labels[instanceLabel] {
			out.add(w)
		}
	}
	return out
}

// callingBackends returns the services that called backends of a parent by pod address. Other clients call
// the address of the Service.
func (t *Table) callingBackends(p parent) candidates {
	ports := map[flow.Key]bool{}
	for _, o := range t.children[p] {
		backends, _ := t.backends(o)
		for _, b := range backends {
			server := flow.End{Kind: identity.Pod, Service: b.Server.Service}
			ports[flow.Key{Server: server, Protocol: b.Protocol, Port: b.Port}] = true
		}
	}

	out := candidates{}
	for i := range t.edges {
		e := &t.edges[i]
		byAddress := e.Client.Kind == identity.Pod && e.Client != e.Server && len(e.VIPs.Items) == 0
		if !byAddress || e.Count() == 0 || e.Refused() {
			continue
		}
		if ports[flow.Key{Server: e.Server, Protocol: e.Protocol, Port: e.Port}] {
			out.add(t.workloadsOf(e.Client.Service)...)
		}
	}
	return out
}
