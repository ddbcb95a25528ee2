package routes

import (
	"cmp"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// parent is the IngressClass or Gateway of a route. The zero value is [NoClass].
type parent struct{ kind, namespace, name string }

// String returns the name that [Object.String] gives to the parent.
func (p parent) String() string {
	switch {
	case p == parent{}:
		return NoClass
	case p.namespace == "":
		return p.kind + " " + p.name
	}
	return p.kind + " " + p.namespace + "/" + p.name
}

// parents returns the IngressClass of a route, or the Gateways that admit it. It omits the Services to which the routes
// of a mesh attach, because no controller makes those calls.
func (t *Table) parents(o *Object) (out []parent) {
	if o.Kind == "Ingress" {
		if class := cmp.Or(o.Spec.IngressClassName, o.Metadata.Annotations.Class); class != "" {
			return []parent{{kind: "IngressClass", name: class}}
		}
		return []parent{t.defaultClass}
	}
	for _, ref := range o.Spec.ParentRefs {
		p := parent{cmp.Or(ref.Kind, "Gateway"), cmp.Or(ref.Namespace, o.Metadata.Namespace), ref.Name}
		if p.kind != "Service" && t.admits(p, ref, o) && !slices.Contains(out, p) {
			out = append(out, p)
		}
	}
	return out
}

// listener is a port of a Gateway.
type listener struct {
	Name          string `json:"name"`
	AllowedRoutes struct {
		Kinds      []reference `json:"kinds"`
		Namespaces struct {
			From     string                `json:"from"`
			Selector *metav1.LabelSelector `json:"selector"`
		} `json:"namespaces"`
	} `json:"allowedRoutes"`
}

// admits is false only if a Gateway is known to reject a route.
func (t *Table) admits(p parent, ref reference, route *Object) bool {
	gateway := t.objects[p.String()]
	if gateway == nil || len(gateway.Spec.Listeners) == 0 {
		return true
	}
	return slices.ContainsFunc(gateway.Spec.Listeners, func(l listener) bool {
		allowed := l.AllowedRoutes
		ofKind := len(allowed.Kinds) == 0 || slices.ContainsFunc(allowed.Kinds, func(k reference) bool { return k.Kind == route.Kind })
		if !ofKind || cmp.Or(ref.SectionName, l.Name) != l.Name {
			return false
		}

		switch allowed.Namespaces.From {
		case "All":
			return true
		case "Selector":
			selector, err := metav1.LabelSelectorAsSelector(allowed.Namespaces.Selector)
			members := t.view.In(route.Metadata.Namespace)
			unknown := len(members) == 0 || len(members[0].NamespaceLabels) <= 1 // every namespace has the label with its name
			return err != nil || unknown || selector.Matches(labels.Set(members[0].NamespaceLabels))
		}
		return route.Metadata.Namespace == p.namespace
	})
}
