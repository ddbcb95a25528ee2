package webhook_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

func ingress(class, service string) string {
	return fmt.Sprintf("apiVersion: networking.k8s.io/v1\nkind: Ingress\nmetadata: {name: a, namespace: shop}\n"+
		"spec: {ingressClassName: %s, defaultBackend: {service: {name: %s, port: {number: 80}}}}", class, service)
}

// startProxy is like start, with a controller that may call only shop/web.
func startProxy(t *testing.T) *caller {
	manifests := []string{
		nodetest.Pod("edge", "proxy", 20),
		"kind: IngressClass\nmetadata: {name: public, annotations: {bulkhead.dev/route-client: edge/proxy}}",
		"apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: proxy, namespace: edge}\n" +
			"spec: {podSelector: {matchLabels: {app: proxy}}, " +
			"egress: [{to: [{namespaceSelector: {}, podSelector: {matchLabels: {app: web}}}]}]}",
	}
	for _, name := range []string{"web", "db", "blog"} {
		manifests = append(manifests, fmt.Sprintf("apiVersion: v1\nkind: Service\nmetadata: {name: %s, namespace: shop}\n"+
			"spec: {selector: {app: %[1]s}, ports: [{port: 80, targetPort: 8080}]}", name))
	}
	return start(t, manifests...)
}

func TestRouteWarnings(t *testing.T) {
	const remedy = "run: kubectl bulkhead protect -n shop --routes --yes"
	c := startProxy(t)
	c.expect(t, "ingresses", "", ingress("public", "db"), "would deny edge/proxy → shop/db TCP/8080 in mode enforce", remedy)
	c.expect(t, "ingresses", "", ingress("public", "blog"), "would deny edge/proxy → shop/blog TCP/8080", remedy)
	c.expect(t, "ingresses", "", ingress("public", "later"), "may deny edge/proxy → the future pods of the Service shop/later", remedy)
	c.expect(t, "ingresses", "", ingress("public", "web"))
	c.expect(t, "ingresses", ingress("public", "db"), ingress("public", "db"))
	c.expect(t, "ingresses", "", ingress("other", "db"), "IngressClass other are not checked")
	c.expect(t, "ingresses", "", ingress("other", "web"))

	c.server.Apply(t, "kind: IngressClass\nmetadata: {name: other, annotations: {bulkhead.dev/route-client: edge/proxy}}")
	c.expect(t, "ingresses", "", ingress("other", "db"), "would deny edge/proxy → shop/db TCP/8080", remedy)
}

func TestRoutesAreDependencies(t *testing.T) {
	c := startProxy(t)
	c.server.Refuse("Gateway", http.StatusNotFound)
	c.server.Apply(t, ingress("public", "db"))
	wait.For(t, "the rules of both ends", func() error {
		got, err := c.node.Query.Routes(t.Context())
		if err != nil || len(got.Notes) > 0 || len(got.Routes) != 1 || len(got.Routes[0].Backends[0].Rules) != 2 {
			return fmt.Errorf("got %+v, %v", got, err)
		}
		return nil
	})
	review, err := c.node.Query.Review(t.Context())
	if text := fmt.Sprint(review.Unseen); err != nil || !strings.Contains(text, "edge/proxy shop/db TCP 8080 the Ingress shop/a leads to") {
		t.Errorf("unseen: %s, %v", text, err)
	}

	c.server.Refuse("Gateway", http.StatusForbidden)
	got, err := c.node.Query.Routes(t.Context())
	if err != nil || len(got.Routes) != 1 || !strings.Contains(fmt.Sprint(got.Notes), "the permission to list gateways") {
		t.Errorf("without a permission: got %+v, %v", got, err)
	}
}

func TestRouteFromOutside(t *testing.T) {
	c := startProxy(t)
	route := strings.Replace(ingress("cloud", "db"), "name: a,", "name: a, annotations: {bulkhead.dev/route-client: 198.51.100.0/24},", 1)
	c.expect(t, "ingresses", "", route, "would deny 198.51.100.0/24 → shop/db TCP/8080", "--routes")

	c.server.Refuse("Gateway", http.StatusNotFound)
	c.server.Apply(t, route)
	got, err := c.node.Query.Routes(t.Context())
	if err != nil || !strings.Contains(fmt.Sprint(got.Routes), "cidr: 198.51.100.0/24") {
		t.Errorf("got %+v, %v; want a rule for the load balancer", got, err)
	}
}
