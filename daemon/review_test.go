package daemon

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
)

// TestAttackWhileLearning verifies that the edges of a workload that scans its neighbors do not become policy. They are
// reported immediately and listed with the reason until a user decides, across restarts.
func TestAttackWhileLearning(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	config := "networks: {metadata: [192.0.2.254/32]}"
	d := n.start(config)
	web, cart, bad := n.pod("web-1"), n.pod("cart-1"), n.pod("bad-1")
	d.add(web, cart, bad)
	h := bad.handle()
	defer h.Close()
	route(t, h, "10.88.0.1")
	cart.serve(8080)
	n.must(web.reaches(cart.v4, 8080))
	n.must(bad.reaches(cart.v4, 8080))
	for port := 2000; port < 2010; port++ {
		if c, err := bad.dial(web.v4, port); err == nil {
			c.Close()
			t.Fatalf("somebody listens at port %d", port)
		}
	}
	_ = bad.knock(mustAddr("192.0.2.254"), 80)

	held := func(want ...string) {
		t.Helper()
		eventually(t, "held edges", func() error {
			r, err := d.client.Review(ctx)
			n.must(err)
			var got []string
			for _, e := range r.Held {
				got = append(got, fmt.Sprintf("%s %s %s/%d %s", e.Client, e.Server, e.Protocol, e.Port, e.State))
			}
			if strings.Join(got, "\n") != strings.Join(want, "\n") || len(r.Probes) != 1 || r.Probes[0].Workload != "shop/bad-1" || r.Probes[0].Ports != 10 {
				return fmt.Errorf("%q, probes %+v", got, r.Probes)
			}
			return nil
		})
	}
	held("shop/bad shop/cart TCP/8080 held", "shop/bad metadata TCP/80 held")
	d.wantAlert(alert.PortScan, "tried 10 ports", func(a alert.Alert) bool {
		return a.Client.Workload == "shop/bad-1" && a.Server.Service == "shop/web" && strings.Contains(a.Reason, "tried 10 closed ports")
	})
	for edge := range d.edges() {
		if strings.Contains(edge, "TCP/20") {
			t.Errorf("%s: a closed port is no edge", edge)
		}
	}
	lets := func(wanted bool) {
		t.Helper()
		text, err := d.client.Generate(ctx, "", "shop/cart", "")
		n.must(err)
		if !strings.Contains(text, "app: web") || strings.Contains(text, "app: bad") != wanted {
			t.Errorf("bad in the policy of cart: want %v:\n%s", wanted, text)
		}
	}
	lets(false)

	d.stop()
	d = n.start(config)
	held("shop/bad shop/cart TCP/8080 held", "shop/bad metadata TCP/80 held")
	lets(false)

	_, err := d.client.Decide(ctx, api.ReviewRequest{Decision: "accept", Client: "shop/bad", Protocol: "TCP", Port: 8080})
	if !api.HasCode(err, api.BadRequest) {
		t.Errorf("accepting a port without a server: %v", err)
	}
	_, err = d.client.Decide(ctx, api.ReviewRequest{Decision: "accept", Client: "shop/bad", Server: "shop/cart", Protocol: "TCP", Port: 8080})
	n.must(err)
	_, err = d.client.Decide(ctx, api.ReviewRequest{Decision: "refuse", Client: "shop/bad"})
	n.must(err)
	_, err = d.client.Decide(ctx, api.ReviewRequest{Decision: "refuse", Client: "shop/web", Server: "shop/cart", Protocol: "TCP", Port: 8080})
	if !api.HasCode(err, api.NotFound) || !strings.HasPrefix(err.Error(), "no call shop/web → shop/cart TCP/8080 is held") {
		t.Errorf("refuse what is not held: %v", err)
	}
	if _, err = d.client.Decide(ctx, api.ReviewRequest{Decision: "accept", Client: "shop/web"}); !api.HasCode(err, api.NotFound) {
		t.Errorf("nothing of web is held: %v", err)
	}
	d.kill()
	d = n.start(config)
	held("shop/bad shop/cart TCP/8080 accepted", "shop/bad metadata TCP/80 refused")
	lets(true)
	p, err := d.client.Preview(ctx, api.ApplyRequest{Mode: "enforce", Files: []api.File{{Name: "bad.yaml", Data: "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\n" +
		"metadata: {name: bad, namespace: shop}\nspec: {podSelector: {matchLabels: {app: bad}}, policyTypes: [Egress]}\n"}}})
	n.must(err)
	if got := edgeNames(p.Breaks); !slices.Equal(got, []string{"shop/bad shop/cart"}) {
		t.Errorf("breaks %v: what was refused is to break", got)
	}
}

// TestAllowedIsNotHeld: what a person allowed after it was denied needs no second decision.
func TestAllowedIsNotHeld(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start("defaultMode: enforce\nnetworks: {metadata: [192.0.2.254/32]}")
	web := n.pod("web-1")
	d.add(web)
	h := web.handle()
	defer h.Close()
	route(t, h, "10.88.0.1")
	egress := func(rules string) {
		d.apply("", api.File{Name: "web.yaml", Data: "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: web, namespace: shop}\n" +
			"spec: {podSelector: {matchLabels: {app: web}}, policyTypes: [Egress], egress: [" + rules + "]}\n"})
	}
	egress("")
	seen := func(what string, is func(api.Edge) bool) {
		t.Helper()
		eventually(t, what, func() error {
			_ = web.knock(mustAddr("192.0.2.254"), 80)
			if e := d.edges()["shop/web metadata TCP/80"]; !is(e) {
				return fmt.Errorf("%+v", e)
			}
			return nil
		})
	}
	seen("it is denied", func(e api.Edge) bool { return e.Denied > 0 })
	egress("{to: [{ipBlock: {cidr: 192.0.2.254/32}}], ports: [{port: 80}]}")
	seen("it passes", func(e api.Edge) bool { return e.Count > 0 })
	if r, err := d.client.Review(ctx); err != nil || len(r.Held) > 0 {
		t.Errorf("held: %+v, %v", r.Held, err)
	}
}

// TestHeldAndAlerted: a decision about what is held is one about its alert, and the other way round.
func TestHeldAndAlerted(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start("networks: {metadata: [192.0.2.254/32]}")
	web, cart := n.pod("web-1"), n.pod("cart-1")
	d.add(web, cart)
	ids := map[string]string{}
	for name, p := range map[string]*pod{"shop/web": web, "shop/cart": cart} {
		h := p.handle()
		defer h.Close()
		route(t, h, "10.88.0.1")
		_ = p.knock(mustAddr("192.0.2.254"), 80)
		ids[name] = d.wantAlert(alert.NewEdge, "of "+name, func(a alert.Alert) bool { return a.Client.Service == name }).ID
	}
	_, err := d.client.Decide(ctx, api.ReviewRequest{Decision: "refuse", Client: "shop/web"})
	n.must(err)
	for _, a := range d.alertsOf(alert.NewEdge) {
		if refused := a.Client.Service == "shop/web"; refused == a.Details.Acked.IsZero() {
			t.Errorf("%s was refused, and nothing else: %+v", "shop/web", a)
		}
	}
	_, err = d.client.MarkAlert(ctx, api.AlertMark{ID: ids["shop/cart"], Learn: true, Ack: true})
	n.must(err)
	r, err := d.client.Review(ctx)
	n.must(err)
	for _, e := range r.Held {
		if want := map[string]string{"shop/web": "refused", "shop/cart": "accepted"}[e.Client]; e.State != want {
			t.Errorf("%s: %s, want %s", e.Client, e.State, want)
		}
	}
}

// TestPortOpensLater: a client that calls before the server listens has an edge as soon as it is answered.
func TestPortOpensLater(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	web, cart := n.pod("web-1"), n.pod("cart-1")
	d.add(web, cart)
	if c, err := web.dial(cart.v4, 8080); err == nil {
		c.Close()
		t.Fatal("somebody listens")
	}
	cart.serve(8080)
	n.must(web.reaches(cart.v4, 8080))
	eventually(t, "the edge", func() error {
		if e := d.edges()["shop/web shop/cart TCP/8080"]; e.Count == 0 {
			return fmt.Errorf("%+v", d.edges())
		}
		return nil
	})
}

// TestClusterReview: what is held on the node where it was seen is held on all, and so is what is decided on any.
func TestClusterReview(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 3)
	a, _, c, cart, web := l.shop()
	for port := 2000; port < 2010; port++ {
		if conn, err := web.dial(cart.v4, port); err == nil {
			conn.Close()
			t.Fatalf("somebody listens at port %d", port)
		}
	}
	if err := web.reaches(cart.v4, 8080); err != nil {
		t.Fatal(err)
	}
	state := func(d *process, want string) {
		t.Helper()
		eventually(t, d.n.name+": "+want, func() error {
			r, err := d.client.Review(ctx)
			d.n.must(err)
			if len(r.Held) != 1 || r.Held[0].Server != "shop/cart" || r.Held[0].State != want {
				return fmt.Errorf("%+v", r.Held)
			}
			return nil
		})
	}
	state(a, "held")
	state(c, "held")
	_, err := a.client.Decide(ctx, api.ReviewRequest{Decision: "accept", Client: "shop/web"})
	a.n.must(err)
	state(c, "accepted")
	_, err = a.client.ClusterLeave(ctx, api.ClusterLeave{})
	a.n.must(err)
	a.stop()
	eventually(t, "the deciding node has left", func() error {
		if r, err := c.client.Review(ctx); err != nil || len(r.Incomplete) > 0 {
			return fmt.Errorf("%q, %v", r.Incomplete, err)
		}
		return nil
	})
	state(c, "accepted")
}

// TestLearning: what was seen of services, what was not, and that enforcing is early.
func TestLearning(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	web, cart := n.pod("web-1"), n.pod("cart-1")
	d.add(web, cart)
	cart.serve(8080)
	cart.serve(9090)
	n.must(web.reaches(cart.v4, 8080))
	eventually(t, "learning", func() error {
		l, err := d.client.Learning(ctx)
		n.must(err)
		var got []string
		for _, s := range l.Services {
			got = append(got, fmt.Sprintf("%s %d %d %v %v %v %v", s.Service, s.Edges, s.Once, s.StartSeen, s.Ready, s.Uncalled, s.Missing))
		}
		want := []string{
			"shop/cart 1 1 true false [TCP/9090 UDP/8080 UDP/9090] [up to 100 % of calls may be new]",
			"shop/web 1 1 true false [] [up to 100 % of calls may be new]",
		}
		if strings.Join(got, "\n") != strings.Join(want, "\n") || l.Next != "bulkhead learn, later" {
			return fmt.Errorf("%s\n%+v", strings.Join(got, "\n"), l)
		}
		return nil
	})
}

// TestLearnElsewhere: policy for a cluster that saw nothing itself is written from what another one learned.
func TestLearnElsewhere(t *testing.T) {
	t.Parallel()
	staging := newNode(t)
	s := staging.start()
	web, cart := staging.pod("web-1"), staging.pod("cart-1")
	s.add(web, cart)
	cart.serve(8080)
	staging.must(web.reaches(cart.v4, 8080))
	var text string
	eventually(t, "the edge in the export", func() (err error) {
		if text, err = s.client.ExportEdges(ctx); err == nil && !strings.Contains(text, `"port":8080`) {
			err = fmt.Errorf("%s", text)
		}
		return err
	})
	production := newNode(t)
	p := production.start()
	p.add(production.pod("web-1"), production.pod("cart-1"))
	r, err := p.client.ImportEdges(ctx, api.ImportRequest{Name: "staging.jsonl", Data: text})
	if err != nil || r.Edges != 1 || r.New != 1 || r.Node != staging.name {
		t.Errorf("imported %+v, %v", r, err)
	}
	p.kill()
	p = production.start()
	policies, err := p.client.Generate(ctx, "", "shop/cart", "")
	if err != nil || !strings.Contains(policies, "app: web") || !strings.Contains(policies, "8080") {
		t.Errorf("%s %v", policies, err)
	}
	later := strings.Replace(text, `"version":1`, `"version":2`, 1)
	if _, err := p.client.ImportEdges(ctx, api.ImportRequest{Name: "new.jsonl", Data: later}); !api.HasCode(err, api.BadRequest) || !strings.Contains(err.Error(), "new.jsonl:1: version 2") {
		t.Errorf("an export of a later version: %v", err)
	}
}

func TestScanDuringLearningRecursAfterItsAcknowledgement(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	web, bad := n.pod("web-1"), n.pod("bad-1")
	d.add(web, bad)
	scan := func(first int) {
		for port := first; port < first+10; port++ {
			if c, err := bad.dial(web.v4, port); err == nil {
				c.Close()
				t.Fatalf("somebody listens at port %d", port)
			}
		}
	}

	var acknowledged string
	scan(2000)
	d.wantAlert(alert.PortScan, "the first scan", func(a alert.Alert) bool {
		acknowledged = a.ID
		return a.Ports == 10
	})
	_, err := d.client.MarkAlert(t.Context(), api.AlertMark{ID: acknowledged, Ack: true})
	n.must(err)

	scan(3000)
	d.wantAlert(alert.PortScan, "the second scan", func(a alert.Alert) bool { return a.ID != acknowledged })
}
