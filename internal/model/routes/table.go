package routes

import (
	"cmp"
	"maps"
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
	Controller *identity.Workload // one workload of the service that serves it; nil if that is unknown
	Backends   []Backend
}

// Table resolves routes. It is not safe for concurrent use.
type Table struct {
	// Known names the controllers of parents that were determined elsewhere.
	Known map[string]identity.Service

	view         *identity.View
	edges        []flow.Edge
	objects      map[string]*Object   // by String
	routes       []*Object            // sorted
	children     map[string][]*Object // the routes of each parent
	grants       []*Object
	defaultClass string
	controllers  map[string]*identity.Workload // by parent
}

// New indexes objects, of which a later one replaces an earlier one with the same name. edges may be nil.
func New(objects []Object, view *identity.View, edges []flow.Edge) *Table {
	t := &Table{
		view: view, edges: edges, defaultClass: NoClass,
		objects: map[string]*Object{}, children: map[string][]*Object{}, controllers: map[string]*identity.Workload{},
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
			t.defaultClass = name
		}
	}
	for _, o := range t.routes {
		for _, parent := range t.parents(o) {
			t.children[parent] = append(t.children[parent], o)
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

// Of resolves one route, which need not be in the table, for each of its parents.
func (t *Table) Of(o *Object) (out []Route) {
	backends := t.backends(o)
	for _, parent := range t.parents(o) {
		out = append(out, Route{Object: o, Parent: parent, Controller: t.controller(parent), Backends: backends})
	}
	return out
}

// Controllers returns the known controllers by parent, also of parents without routes. The entry NoClass is the
// controller of an Ingress that names no class.
func (t *Table) Controllers() map[string]identity.Service {
	out := map[string]identity.Service{}
	add := func(name, parent string) {
		if w := t.controller(parent); w != nil {
			out[name] = w.Service
		}
	}
	add(NoClass, t.defaultClass)
	for parent := range t.children {
		add(parent, parent)
	}
	for name, o := range t.objects {
		if o.Kind == "IngressClass" || o.Kind == "Gateway" {
			add(name, name)
		}
	}
	return out
}

// Parents returns the IngressClasses and Gateways of each controller, sorted.
func (t *Table) Parents() map[identity.Service][]string {
	out := map[identity.Service][]string{}
	controllers := t.Controllers()
	for _, name := range slices.Sorted(maps.Keys(controllers)) {
		out[controllers[name]] = append(out[controllers[name]], name)
	}
	return out
}

// parents names the IngressClass or the Gateways of a route. It omits the Services to which the routes of a mesh attach,
// because no controller makes those calls.
func (t *Table) parents(o *Object) (out []string) {
	if o.Kind == "Ingress" {
		if class := cmp.Or(o.Spec.IngressClassName, o.Metadata.Annotations.Class); class != "" {
			return []string{"IngressClass " + class}
		}
		return []string{t.defaultClass}
	}
	for _, ref := range o.Spec.ParentRefs {
		name := "Gateway " + cmp.Or(ref.Namespace, o.Metadata.Namespace) + "/" + ref.Name
		if cmp.Or(ref.Kind, "Gateway") == "Gateway" && !slices.Contains(out, name) {
			out = append(out, name)
		}
	}
	return out
}

// UnknownController explains why a route was not checked, and how to change that.
func (r *Route) UnknownController() string {
	remedy := "give the class the labels " + nameLabel + " and " + instanceLabel + " of its pods"
	if r.Kind != "Ingress" {
		remedy = "give its pods the label " + gatewayLabel
	}
	return "the routes of " + r.Parent + " are not checked, because its controller is not known; " + remedy
}
