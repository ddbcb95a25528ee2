package daemon

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

// TestImportKeepsMemberRules verifies that an environment without pods gets the rules between the members of a stateful
// set, and none of the denials of its source.
func TestImportKeepsMemberRules(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	server, key := n.serveAPI()
	staging := n.start(key, `containerd: ""`, `podman: ""`)
	cart, web, bad := n.pod("cart-1"), n.pod("web-1"), n.pod("bad-1")
	member := strings.NewReplacer("labels: {", "labels: {statefulset.kubernetes.io/pod-name: cart-1, ",
		"spec: {", "spec: {containers: [{name: c, ports: [{containerPort: 50051}]}], ").Replace(cart.object("cart"))
	server.Apply(t, strings.Join([]string{member, web.object("web"), bad.object("bad")}, "\n---\n"))
	for _, p := range []*pod{cart, web, bad} {
		staging.cni(p.kubelet())
	}
	cart.serve(8080)
	cart.serve(7000)
	staging.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "web")}, Mode: "enforce"})
	n.must(web.reaches(cart.v4, 8080))
	n.must(bad.isDenied(cart.v4, 8080))
	eventually(t, "the denial", func() error {
		if staging.edges()["shop/bad shop/cart TCP/8080"].Denied == 0 {
			return &api.Error{Message: "not recorded"}
		}
		return nil
	})
	eventually(t, "the allowed call", func() error { return staging.sees("shop/web shop/cart TCP/8080") })
	export, err := staging.client.ExportEdges(ctx)
	n.must(err)

	other := newNode(t)
	prod := other.start()
	_, err = prod.client.ImportEdges(ctx, api.ImportRequest{Data: export, Map: &map[string]string{"shop": "prod"}})
	n.must(err)
	prod.stop()
	prod = other.start()

	text, err := prod.client.Generate(ctx, "prod", "", "native")
	n.must(err)
	for _, want := range []string{"members of a stateful set reach each other", "7000", "50051"} {
		if strings.Count(text, want) < 2 {
			t.Errorf("want %q in both directions, got:\n%s", want, text)
		}
	}
	if edges := prod.edges(); len(edges) != 1 {
		t.Errorf("got the edges %+v, want only that from web", edges)
	}
}
