package routes_test

import (
	"fmt"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/routes"
	"github.com/bulkhead-firewall/bulkhead/kube"
)

const cluster = `
{apiVersion: v1, kind: List, items: [
 {apiVersion: v1, kind: Pod, metadata: {name: web-1, namespace: shop, labels: {app: web}},
  spec: {containers: [{name: c, ports: [{name: http, containerPort: 8080}]}]}},
 {apiVersion: v1, kind: Service, metadata: {name: web, namespace: shop},
  spec: {selector: {app: web}, ports: [{name: www, port: 80, targetPort: http}]}},
 {apiVersion: v1, kind: Service, metadata: {name: soon, namespace: shop}, spec: {selector: {app: soon}, ports: [{port: 80}]}},
 {apiVersion: v1, kind: Pod, metadata: {name: proxy-1, namespace: outer, labels: {app: proxy}}},
 {apiVersion: v1, kind: Service, metadata: {name: lb, namespace: outer},
  spec: {selector: {app: proxy}, externalIPs: [192.0.2.1], ports: [{port: 80}]},
  status: {loadBalancer: {ingress: [{hostname: lb.example.com}]}}},
 {apiVersion: v1, kind: Pod, metadata: {name: proxy-1, namespace: inner, labels: {app: proxy}}},
 {apiVersion: v1, kind: Pod,
  metadata: {name: a-lb-1, namespace: chart, labels: {app.kubernetes.io/name: lb, app.kubernetes.io/instance: a}}},
 {apiVersion: v1, kind: Pod,
  metadata: {name: b-lb-1, namespace: chart, labels: {app.kubernetes.io/name: lb, app.kubernetes.io/instance: b}}},
 {apiVersion: v1, kind: Pod, metadata: {name: gw-1, namespace: edge, labels: {app: gw, gateway.networking.k8s.io/gateway-name: public}}}]}`

func TestRoutes(t *testing.T) {
	const (
		paths   = "rules: [{http: {paths: [{backend: {service: {name: web, port: {name: www}}}}]}}]"
		ingress = "{kind: Ingress, metadata: {namespace: shop, name: a, annotations: {}}, spec: {" + paths + "}}"
		served  = "{kind: Ingress, metadata: {namespace: shop, name: b}, status: {loadBalancer: {ingress: [{ip: 192.0.2.1}]}}}"
		meta    = "name: c, annotations: {ingressclass.kubernetes.io/is-default-class: 'true'}"
		class   = "{kind: IngressClass, metadata: {" + meta + "}, spec: {controller: example.com/gw}}"
		ofChart = "{kind: IngressClass, metadata: {" + meta + ", labels: {app.kubernetes.io/name: lb, app.kubernetes.io/instance: b}}}"
		route   = "{kind: HTTPRoute, metadata: {namespace: %s, name: a}, spec: {parentRefs: [%s], rules: [{backendRefs: [%s]}]}}"
		gateway = "{namespace: edge, name: public}"
		foreign = "{namespace: shop, name: web, port: 80}"
		grant   = "{kind: ReferenceGrant, metadata: {namespace: shop, name: g}, " +
			"spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: blog}], to: [{kind: Service}]}}"
		byName  = "{kind: Ingress, metadata: {name: b}, status: {loadBalancer: {ingress: [{hostname: lb.example.com}]}}}"
		private = "{kind: Gateway, metadata: " + gateway + ", spec: {listeners: [{name: http}]}}"
		mirror  = "{name: soon, port: 80, filters: [{requestMirror: {backendRef: " + foreign + "}}]}"
	)
	answer := func(object, client string) string {
		return strings.Replace(object, "annotations: {", "annotations: {"+routes.ClientAnnotation+": "+client+", ", 1)
	}
	for name, row := range map[string]struct {
		objects []string
		callers []string // of shop/web, by pod address
		want    string
	}{
		"no fact":            {[]string{ingress}, nil, "? shop/web:8080"},
		"traffic":            {[]string{ingress}, []string{"inner/proxy"}, "inner/proxy? shop/web:8080"},
		"ambiguous traffic":  {[]string{ingress}, []string{"inner/proxy", "edge/gw"}, "? shop/web:8080"},
		"address":            {[]string{ingress, served}, []string{"inner/proxy"}, "outer/proxy shop/web:8080"},
		"host name":          {[]string{ingress, ofChart, byName}, nil, "outer/proxy shop/web:8080"},
		"labels of a chart":  {[]string{ingress, ofChart}, nil, "chart/b-lb? shop/web:8080"},
		"labels and traffic": {[]string{ingress, ofChart}, []string{"chart/b-lb", "edge/gw"}, "chart/b-lb shop/web:8080"},
		"name of the class":  {[]string{ingress, class}, nil, "? shop/web:8080"},
		"answer":             {[]string{ingress, served, answer(class, "inner/proxy")}, nil, "inner/proxy shop/web:8080"},
		"outside":            {[]string{ingress, answer(class, "192.0.2.0/24")}, nil, "192.0.2.0/24 shop/web:8080"},
		"service in a route": {[]string{answer(ingress, "inner/proxy")}, nil, "? shop/web:8080"},
		"block in a route":   {[]string{answer(ingress, "192.0.2.0/24")}, nil, "192.0.2.0/24 shop/web:8080"},
		"not admitted":       {[]string{fmt.Sprintf(route, "shop", gateway, foreign), private}, nil, ""},
		"mirror":             {[]string{fmt.Sprintf(route, "shop", gateway, mirror)}, nil, "edge/gw shop/soon:80 shop/web:8080"},
		"gateway":            {[]string{fmt.Sprintf(route, "shop", gateway, "{name: web, port: 80}")}, nil, "edge/gw shop/web:8080"},
		"future pods": {[]string{fmt.Sprintf(route, "shop", gateway, "{name: soon, port: 80}, {name: later, port: 80}")}, nil,
			"edge/gw shop/soon:80 shop/later:0"},
		"wrong port": {[]string{fmt.Sprintf(route, "shop", gateway, "{name: web, port: 81}")}, nil, "edge/gw"},
		"no grant":   {[]string{fmt.Sprintf(route, "blog", gateway, foreign)}, nil, "edge/gw"},
		"grant":      {[]string{fmt.Sprintf(route, "blog", gateway, foreign), grant}, nil, "edge/gw shop/web:8080"},
		"mesh":       {[]string{fmt.Sprintf(route, "shop", "{kind: Service, name: web}", foreign)}, nil, ""},
	} {
		t.Run(name, func(t *testing.T) {
			var objects []routes.Object
			if err := yaml.Unmarshal([]byte("["+strings.Join(row.objects, ",")+"]"), &objects); err != nil {
				t.Fatal(err)
			}
			if got := describe(routes.New(objects, viewOf(t), calls(row.callers)).Of(&objects[0])); got != row.want {
				t.Errorf("got %q, want %q", got, row.want)
			}
		})
	}
}

func viewOf(t *testing.T) *identity.View {
	inventory, err := kube.ParseManifests("cluster.yaml", []byte(cluster))
	if err != nil {
		t.Fatal(err)
	}
	view, err := inventory.View()
	if err != nil {
		t.Fatal(err)
	}
	return view
}

func calls(clients []string) (out []flow.Edge) {
	end := func(name string) flow.End {
		s, _ := identity.ParseService(name)
		return flow.End{Kind: identity.Pod, Service: s}
	}
	for _, client := range clients {
		key := flow.Key{Client: end(client), Server: end("shop/web"), Protocol: identity.TCP, Port: 8080}
		out = append(out, flow.Edge{Key: key, AtServer: flow.Tally{Allowed: 1}})
	}
	return out
}

func describe(list []routes.Route) string {
	var words []string
	for _, r := range list {
		switch {
		case r.Outside.IsValid():
			words = append(words, r.Outside.String())
		case r.Likely != nil:
			words = append(words, r.Likely.Service.String()+"?")
		case r.Controller == nil:
			words = append(words, "?")
		default:
			words = append(words, r.Controller.Service.String())
		}
		for _, b := range r.Backends {
			words = append(words, fmt.Sprintf("%s:%d", b.Server.Service, b.Port))
		}
	}
	return strings.Join(words, " ")
}
