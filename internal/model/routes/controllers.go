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

// controller returns a workload of the service that serves the routes of a parent, or nil.
func (t *Table) controller(parent string) *identity.Workload {
	w, found := t.controllers[parent]
	if !found {
		w = t.findController(parent)
		t.controllers[parent] = w
	}
	return w
}

// findController returns a workload of a parent's controller, or nil if that is unknown or ambiguous. It tries several
// kinds of evidence, from the most reliable to the least. The first kind that names any services provides the candidates,
// and each later kind narrows them, unless it would rule out all of them.
func (t *Table) findController(parent string) *identity.Workload {
	var remaining candidates
	for _, fact := range []func(string) candidates{t.knownAs, t.labelledWith, t.atAddressOf, t.namedByClass, t.callingBackends} {
		named := fact(parent)
		if len(remaining) == 0 {
			remaining = named
		} else if both := intersect(remaining, named); len(both) > 0 {
			remaining = both
		}
		if len(remaining) == 1 {
			return slices.Collect(maps.Values(remaining))[0]
		}
	}
	return nil
}

func intersect(a, b candidates) candidates {
	out := maps.Clone(a)
	maps.DeleteFunc(out, func(s identity.Service, _ *identity.Workload) bool { return b[s] == nil })
	return out
}

func (t *Table) workloadsOf(s identity.Service) []*identity.Workload {
	return slices.DeleteFunc(slices.Clone(t.view.In(s.Namespace)), func(w *identity.Workload) bool { return w.Service != s })
}

// knownAs returns the service that [Table.Known] names for a parent.
func (t *Table) knownAs(parent string) candidates {
	out := candidates{}
	if s, known := t.Known[parent]; known {
		out.add(t.workloadsOf(s)...)
	}
	return out
}

// labelledWith returns the services in the namespace of a Gateway whose pods carry its name.
func (t *Table) labelledWith(parent string) candidates {
	out := candidates{}
	gateway, isGateway := strings.CutPrefix(parent, "Gateway ")
	namespace, name, _ := strings.Cut(gateway, "/")
	if !isGateway || name == "" {
		return out
	}
	for _, w := range t.view.In(namespace) {
		if w.Labels[gatewayLabel] == name {
			out.add(w)
		}
	}
	return out
}

// atAddressOf returns the services behind the addresses that the controller has written into the status.
func (t *Table) atAddressOf(parent string) candidates {
	served := t.children[parent]
	if o := t.objects[parent]; o != nil {
		served = append(slices.Clip(served), o)
	}
	addrs := map[netip.Addr]bool{}
	for _, o := range served {
		for _, text := range o.addresses() {
			if a, err := netip.ParseAddr(text); err == nil {
				addrs[a] = true
			}
		}
	}
	out := candidates{}
	for _, s := range t.view.Services {
		if slices.ContainsFunc(s.Addrs, func(a netip.Addr) bool { return addrs[a] }) {
			out.add(t.view.Behind(s.Namespace, s.Name)...)
		}
	}
	return out
}

// namedByClass returns the services that the IngressClass or GatewayClass of a parent points to. If the class has a name
// label, those are the services with the same name and instance labels. Otherwise their application's name must occur in
// the controller field of the class or, if that is empty, equal the name of the class.
func (t *Table) namedByClass(parent string) candidates {
	if o := t.objects[parent]; o != nil && o.Kind == "Gateway" {
		parent = "GatewayClass " + o.Spec.GatewayClassName
	}
	kind, name, _ := strings.Cut(parent, " ")
	if !strings.HasSuffix(kind, "Class") {
		return nil
	}
	class := cmp.Or(t.objects[parent], &Object{})
	labels := class.Metadata.Labels
	words := strings.FieldsFunc(class.Spec.Controller+"/"+class.Spec.ControllerName, func(r rune) bool { return r == '/' || r == '.' })
	belongsToClass := func(w *identity.Workload) bool {
		switch {
		case labels[nameLabel] != "":
			return w.Labels[nameLabel] == labels[nameLabel] && w.Labels[instanceLabel] == labels[instanceLabel]
		case len(words) > 0:
			return slices.Contains(words, w.Application().Name)
		}
		return w.Application().Name == name
	}
	out := candidates{}
	for _, w := range t.view.Workloads {
		if belongsToClass(w) {
			out.add(w)
		}
	}
	return out
}

// callingBackends returns the services that called the most backends of a parent by pod address. Other clients call
// the address of the Service.
func (t *Table) callingBackends(parent string) candidates {
	ports := map[flow.Key]bool{}
	for _, o := range t.children[parent] {
		for _, b := range t.backends(o) {
			server := flow.End{Kind: identity.Pod, Service: b.Server.Service}
			ports[flow.Key{Server: server, Protocol: b.Protocol, Port: b.Port}] = true
		}
	}
	called := map[identity.Service]int{}
	most := 0
	for i := range t.edges {
		e := &t.edges[i]
		byAddress := e.Client.Kind == identity.Pod && e.Client != e.Server && len(e.VIPs.Items) == 0
		if !byAddress || e.Count() == 0 || e.Refused() {
			continue
		}
		if ports[flow.Key{Server: e.Server, Protocol: e.Protocol, Port: e.Port}] {
			called[e.Client.Service]++
			most = max(most, called[e.Client.Service])
		}
	}
	out := candidates{}
	for s, n := range called {
		if n == most {
			out.add(t.workloadsOf(s)...)
		}
	}
	return out
}
