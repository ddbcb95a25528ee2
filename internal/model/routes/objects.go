// Package routes finds the calls that Ingresses and Gateway API routes declare: from the service that serves a route,
// its controller, to the workloads behind each backend. A [Table] resolves [Object] values against the identities.
//
// No field of the API names the pods of a controller, so controllers.go derives them from facts or takes the user's
// answer, which may also name a load balancer outside the cluster. The package does no I/O.
package routes

import (
	"slices"
	"strings"
)

// The API groups of the kinds.
const (
	IngressGroup = "networking.k8s.io"
	GatewayGroup = "gateway.networking.k8s.io"
)

// Kind describes where the Kubernetes API serves a kind.
type Kind struct {
	Name, Group, Resource string
	Versions              []string // in order of preference
}

// Kinds lists the kinds that a [Table] uses. The kinds listed after Gateway matter only if a Gateway exists.
var Kinds = []Kind{
	{"Ingress", IngressGroup, "ingresses", []string{"v1"}},
	{"IngressClass", IngressGroup, "ingressclasses", []string{"v1"}},
	{"Gateway", GatewayGroup, "gateways", []string{"v1", "v1beta1"}},
	{"GatewayClass", GatewayGroup, "gatewayclasses", []string{"v1", "v1beta1"}},
	{"ReferenceGrant", GatewayGroup, "referencegrants", []string{"v1beta1", "v1"}},
	{"HTTPRoute", GatewayGroup, "httproutes", []string{"v1", "v1beta1"}},
	{"GRPCRoute", GatewayGroup, "grpcroutes", []string{"v1", "v1alpha2"}},
	{"TLSRoute", GatewayGroup, "tlsroutes", []string{"v1", "v1alpha3", "v1alpha2"}},
	{"TCPRoute", GatewayGroup, "tcproutes", []string{"v1", "v1alpha2"}},
	{"UDPRoute", GatewayGroup, "udproutes", []string{"v1", "v1alpha2"}},
}

// Reads reports whether a kind is one of [Kinds].
func Reads(group, kind string) bool {
	return slices.ContainsFunc(Kinds, func(k Kind) bool { return k.Group == group && k.Name == kind })
}

// Object has the fields of all [Kinds] that matter here.
type Object struct {
	Kind     string `json:"kind"`
	Metadata struct {
		Namespace   string            `json:"namespace"`
		Name        string            `json:"name"`
		Labels      map[string]string `json:"labels"`
		Annotations struct {
			Class     string `json:"kubernetes.io/ingress.class"`
			IsDefault string `json:"ingressclass.kubernetes.io/is-default-class"`
			Client    string `json:"bulkhead.dev/route-client"`
		} `json:"annotations"`
	} `json:"metadata"`
	Spec struct {
		IngressClassName string         `json:"ingressClassName"`
		DefaultBackend   ingressBackend `json:"defaultBackend"`
		Rules            []rule         `json:"rules"`
		ParentRefs       []reference    `json:"parentRefs"`
		GatewayClassName string         `json:"gatewayClassName"`
		Listeners        []listener     `json:"listeners"` // Gateway
		From             []reference    `json:"from"`      // ReferenceGrant
		To               []reference    `json:"to"`        // ReferenceGrant
	} `json:"spec"`
	Status struct {
		LoadBalancer struct {
			Ingress []struct {
				IP       string `json:"ip"`
				Hostname string `json:"hostname"`
			} `json:"ingress"`
		} `json:"loadBalancer"`
		Addresses []struct {
			Value string `json:"value"`
		} `json:"addresses"` // Gateway
	} `json:"status"`
}

type rule struct {
	HTTP struct {
		Paths []struct {
			Backend ingressBackend `json:"backend"`
		} `json:"paths"`
	} `json:"http"`
	BackendRefs []reference `json:"backendRefs"`
	Filters     []filter    `json:"filters"`
}

type filter struct {
	RequestMirror struct {
		BackendRef reference `json:"backendRef"`
	} `json:"requestMirror"`
}

type ingressBackend struct {
	Service struct {
		Name string `json:"name"`
		Port struct {
			Name   string `json:"name"`
			Number uint16 `json:"number"`
		} `json:"port"`
	} `json:"service"`
}

// reference is a Gateway API reference to another object.
type reference struct {
	Group     string `json:"group"`
	Kind      string `json:"kind"`
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Port      uint16 `json:"port"`

	SectionName string   `json:"sectionName"` // of a parent
	Filters     []filter `json:"filters"`     // of a backend
}

// IsRoute reports whether the object has backends.
func (o *Object) IsRoute() bool { return o.Kind == "Ingress" || strings.HasSuffix(o.Kind, "Route") }

// String returns a text such as "Ingress shop/web" or "IngressClass nginx".
func (o *Object) String() string {
	if strings.HasSuffix(o.Kind, "Class") {
		return o.Kind + " " + o.Metadata.Name
	}
	return o.Kind + " " + o.Metadata.Namespace + "/" + o.Metadata.Name
}

// addresses returns the addresses and host names at which an Ingress or a Gateway is served.
func (o *Object) addresses() (out []string) {
	for _, in := range o.Status.LoadBalancer.Ingress {
		out = append(out, in.IP, in.Hostname)
	}
	for _, a := range o.Status.Addresses {
		out = append(out, a.Value)
	}
	return out
}
