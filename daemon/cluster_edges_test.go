package daemon

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

// TestClusterEdges: a node that saw nothing itself shows, and writes policies from, what others saw, and
// says what a change there would break; also after a restart.
func TestClusterEdges(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 3)
	a, _, c, cart, web := l.shop()
	for range 3 {
		if err := web.reaches(cart.v4, 8080); err != nil {
			t.Fatal(err)
		}
	}
	edge := func(d *process) (api.Edge, bool) {
		g, err := d.client.Graph(ctx)
		d.n.must(err)
		for _, e := range g.Edges {
			if e.Client == "shop/web" && e.Server == "shop/cart" && e.Port == 8080 {
				return e, true
			}
		}
		return api.Edge{}, false
	}
	sees := func(d *process) {
		t.Helper()
		eventually(t, d.n.name+" knows of the edge", func() error {
			if e, ok := edge(d); !ok || len(e.Clients) != 1 || len(e.Servers) != 1 {
				return fmt.Errorf("found %v: %+v", ok, e)
			}
			return nil
		})
	}
	sees(a)
	text, err := a.client.Generate(ctx, "shop", "shop/cart", "native")
	if err != nil || !strings.Contains(text, "web") || !strings.Contains(text, "8080") {
		t.Errorf("generated on a: %s %v", text, err)
	}
	p, err := a.client.Preview(ctx, api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "nobody")}, Mode: "enforce"})
	if err != nil || len(p.Breaks) != 1 {
		t.Errorf("a previews %+v %v", p, err)
	}
	if e, _ := edge(a); e.Count < 1 || e.Count > 3 {
		t.Errorf("the same connections seen at both ends count %d", e.Count)
	}
	a.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "web")}, Shadow: true})
	a.stop()
	c.stop()
	a = l.start(0)
	sees(a)
}
