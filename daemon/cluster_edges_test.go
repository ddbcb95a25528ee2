package daemon

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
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

// Gossip repeats an edge only when its count has doubled, or after a while. That must not make a rule look unused.
func TestClusterLastUse(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 3)
	a, b, _, cart, web := l.shop()
	ad := a.n.routed("ad-1")
	a.add(ad)
	b.knows("ad-1")
	rule := "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: cart, namespace: shop}, spec: {" +
		"podSelector: {matchLabels: {app: cart}}, ingress: [{ports: [{port: 8080}], " +
		"from: [{podSelector: {matchLabels: {app: web}}}, {podSelector: {matchLabels: {app: ad}}}]}]}}"
	a.do(api.ApplyRequest{Files: []api.File{{Name: "cart.yaml", Data: rule}}, Mode: "enforce", Services: []string{"shop/cart"}, Wait: "1m"})

	const idle = 3 * time.Second
	for range 40 {
		a.n.must(web.reaches(cart.v4, 8080))
	}
	// The last use of each part is known once it is unused.
	unusedSince := func() (since time.Time, err error) {
		a.n.must(ad.reaches(cart.v4, 8080)) // so that the counter of the rule says nothing about web
		x, err := a.client.Exposure(ctx, api.ExposureRequest{Policies: true, Idle: idle.String()})
		for _, p := range x.Policies {
			for _, part := range p.Parts {
				if part.Part == 0 && part.UnusedSince != nil {
					return *part.UnusedSince, err
				}
			}
		}
		return since, cmp.Or(err, fmt.Errorf("got %+v", x.Policies))
	}
	a.n.soon("a count that one more call does not double", func() (any, bool) {
		_, _ = unusedSince() // makes all nodes read their counters
		got := a.edges()["shop/web shop/cart TCP/8080"].Count
		return got, got > 20
	})

	before := time.Now()
	a.n.must(web.reaches(cart.v4, 8080))

	// No part is unused before a further call would have been recorded. That time would use up most of the wait below.
	time.Sleep(exposure.UnseenUse)
	var since time.Time
	eventually(t, "the permission of web is unused", func() (err error) { since, err = unusedSince(); return err })
	if since.Before(before) {
		t.Errorf("got unused since %v, want a time after the call at %v", since, before)
	}
}
