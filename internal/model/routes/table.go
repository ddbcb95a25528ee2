package routes

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// NoClass is the parent of Ingresses that name no class in a cluster without a default class.
const NoClass = "the default IngressClass"

// Route is an Ingress or a Gateway API route under one parent.
type Route struct {
	*Object
	Parent     string             // its IngressClass or Gateway, as [Object.String] names it, or NoClass
	Controller *identity.Workload // one workload of the service that serves it, or nil
	Outside    netip.Prefix       // the addresses of the load balancer that serves it instead
	Likely     *identity.Workload // if neither is known: a hint, or nil
	Backends   []Backend
	Skipped    []string // why backends are missing
}

// Table resolves routes. It is not safe for concurrent use.
type Table struct {
	// Known names the clients that were determined elsewhere, as [Table.Controllers] does.
	Known map[string]string

	view         *identity.View
	edges        []flow.Edge
	objects      map[string]*Object   // by String
	routes       []*Object            // sorted
	children     map[parent][]*Object // the routes of each parent
	grants       []*Object
	defaultClass parent
	clients      map[parent]client
}

// New indexes objects, of which a later one replaces an earlier one with the same name. edges may be nil.
func New(objects []Object, view *identity.View, edges []flow.Edge) *Table {
	t := &Table{
		view: view, edges: edges,
		objects: map[string]*Object{}, children: map[parent][]*Object{}, clients: map[parent]client{},
	}
	for i := range objects {
		t.objects[objects[i].String()] = &objects[i]
	}
	for _, name := range slices.Sorted(maps.Keys(t.objects)) {
		switch o := t.objects[name]; {
		case o.IsRoute():
			t.routes = append(t.routes, o)
		case o.Kind == "ReferenceGrant":
			t.grants = append(t.grants, o)
		case o.Kind == "IngressClass" && o.Metadata.Annotations.IsDefault == "true":
			t.defaultClass = parent{kind: o.Kind, name: o.Metadata.Name}
		}
	}
	for _, o := range t.routes {
		for _, p := range t.parents(o) {
			t.children[p] = append(t.children[p], o)
		}
	}
	return t
}

// Routes returns all routes, sorted.
func (t *Table) Routes() (out []Route) {
	for _, o := range t.routes {
		out = append(out, t.Of(o)...)
	}
	return out
}

// Of resolves one route, which need not be in the table, for each client of each of its parents.
func (t *Table) Of(o *Object) (out []Route) {
	backends, skipped := t.backends(o)
	for _, p := range t.parents(o) {
		c := t.client(p)
		// A route may open its own backends, but must not choose a service whose egress is opened.
		if own := t.parseClient(o.Metadata.Annotations.Client); len(own.outside) > 0 {
			c = own
		}

		r := Route{Object: o, Parent: p.String(), Controller: c.controller, Likely: c.likely, Backends: backends, Skipped: skipped}
		if len(c.outside) == 0 {
			out = append(out, r)
		}
		for _, r.Outside = range c.outside {
			out = append(out, r)
		}
	}
	return out
}

// clientsByName returns the clients of all parents, also of those without routes. The entry NoClass is the client of an
// Ingress that names no class.
func (t *Table) clientsByName() map[string]client {
	out := map[string]client{NoClass: t.client(t.defaultClass)}
	for p := range t.children {
		out[p.String()] = t.client(p)
	}
	for name, o := range t.objects {
		switch o.Kind {
		case "IngressClass":
			out[name] = t.client(parent{kind: o.Kind, name: o.Metadata.Name})
		case "Gateway":
			out[name] = t.client(parent{o.Kind, o.Metadata.Namespace, o.Metadata.Name})
		}
	}
	return out
}

// Controllers returns the known clients by parent, in the form of [ClientAnnotation].
func (t *Table) Controllers() map[string]string {
	out := map[string]string{}
	for name, c := range t.clientsByName() {
		if text := c.String(); text != "" {
			out[name] = text
		}
	}
	return out
}

// Parents returns the IngressClasses and Gateways of each controller, sorted.
func (t *Table) Parents() map[identity.Service][]string {
	out := map[identity.Service][]string{}
	clients := t.clientsByName()
	for _, name := range slices.Sorted(maps.Keys(clients)) {
		if w := clients[name].controller; w != nil {
			out[w.Service] = append(out[w.Service], name)
		}
	}
	return out
}

// HasClient reports whether the client of the route is known.
func (r *Route) HasClient() bool { return r.Controller != nil || r.Outside.IsValid() }

// UnknownController explains why a route was not checked, and how to change that.
func (r *Route) UnknownController() string {
	text := "the routes of " + r.Parent + " are not checked, because their client is not known; "
	if r.Likely != nil {
		return text + "if it is " + r.Likely.Service.String() + ", name it in the annotation " + ClientAnnotation
	}
	return text + "name its service or its outside addresses in the annotation " + ClientAnnotation
}
