package daemon

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// TestClusterAlerts: what pods of one service do on two nodes is one message, each node lists it with what both saw, and
// who takes notice of it on one node does so on all.
func TestClusterAlerts(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	a, b := l.start(0), l.start(1)
	cart := []*pod{l.nodes[0].routed("cart-1"), l.nodes[1].routed("cart-2")}
	web := []*pod{l.nodes[0].routed("web-1"), l.nodes[1].routed("web-2")}
	a.add(cart[0], web[0])
	b.add(cart[1], web[1])
	a.knows("web-2")
	b.knows("web-1")
	for i, d := range []*process{a, b} {
		cart[i].serve(8080)
		d.n.must(web[i].reaches(cart[i].v4, 8080))
		eventually(t, "the edge works", func() error { return d.sees("shop/web shop/cart TCP/8080") })
	}
	a.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "nobody")}, Mode: "enforce", Wait: "2m"})
	for i := range web {
		if web[i].reaches(cart[i].v4, 8080) == nil {
			t.Error("web reaches cart")
		}
	}
	id := ""
	for _, d := range []*process{a, b} {
		eventually(t, d.n.name+" lists one alert about both pods", func() error {
			all := d.alertsOf("")
			if len(all) != 1 || len(all[0].Details.Workloads) != 2 {
				return fmt.Errorf("it lists %+v", all)
			}
			e := all[0].Details.Edges[0]
			if !strings.HasPrefix(e.BeganBy(), "a change made on "+a.n.name+", ") || !strings.Contains(e.Until, "on "+d.n.name+": bulkhead undo ") { // whichever node reports it
				return fmt.Errorf("it passed until %q", e.Until)
			}
			id = all[0].ID
			return nil
		})
	}
	messages := 0
	wait.Until(t, "the sinks, which follow the list", func() (any, bool) {
		for _, n := range l.nodes {
			text, err := os.ReadFile(n.dir + "/alerts.jsonl")
			if err != nil && !os.IsNotExist(err) {
				t.Fatal(err)
			}
			messages += strings.Count(string(text), "\n")
		}
		return messages, messages > 0
	})
	if messages != 1 {
		t.Errorf("%d messages, want 1", messages)
	}
	if _, err := b.client.MarkAlert(ctx, api.AlertMark{ID: id, Ack: true}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the other node knows that somebody took notice", func() error {
		if all := a.alertsOf(alert.DeniedBy); len(all) != 1 || all[0].Details.Acked.IsZero() {
			return fmt.Errorf("it has %+v", all)
		}
		return nil
	})
}

// TestClusterResponses: a node responds to what only others see of its workloads: to a scan of two closed ports on each of
// two nodes, which neither would take for one, and to a denied connection. Who takes notice on another node ends it.
func TestClusterResponses(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 3)
	l.lines = `defaultMode: alert
responses:
- {kinds: [port-scan], do: quarantine, for: 1h}
- {kinds: [port-scan], do: capture, for: 1h}
- {kinds: [denied], do: enforce, for: 1h, severity: low, services: [shop/ad]}
`
	a, b, c := l.start(0), l.start(1), l.start(2)
	web, ad := l.nodes[0].routed("web-1"), l.nodes[0].routed("ad-1")
	carts := []*pod{l.nodes[1].routed("cart-1"), l.nodes[2].routed("cart-2")}
	a.add(web, ad)
	b.add(carts[0])
	c.add(carts[1])
	for _, d := range []*process{b, c} {
		d.knows("web-1")
		d.knows("ad-1")
	}
	a.knows("cart-1")
	a.knows("cart-2")
	a.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "nobody")}, Wait: "2m"})
	for _, cart := range carts {
		cart.serve(8080)
		for _, port := range []int{7001, 7002} { // nobody listens there
			if web.reaches(cart.v4, port) == nil {
				t.Errorf("%s listens on %d", cart.name, port)
			}
		}
	}
	l.nodes[0].must(ad.reaches(carts[0].v4, 8080))

	scan := a.responded("shop/web", "shop/web-1 is in quarantine")
	a.responded("shop/web", "packets of shop/web-1 go to")
	a.responded("shop/ad", "shop/ad is in mode enforce until")
	b.responded("shop/web", "shop/web-1 is in quarantine")
	if scan.Kind != alert.PortScan || scan.Node == l.nodes[0].name {
		t.Errorf("it was a response to %+v", scan)
	}
	eventually(t, "web reaches nobody", func() error {
		return web.isDenied(carts[0].v4, 8080)
	})
	if _, err := c.client.MarkAlert(ctx, api.AlertMark{ID: scan.ID, Ack: true}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "web is free again", func() error { return web.reaches(carts[0].v4, 8080) })
}
