package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

// agree waits until daemons have the same active policies, as rows lists them.
func (l *clusterLab) agree(when, want string, daemons ...*process) {
	l.t.Helper()
	for _, d := range daemons {
		eventually(l.t, when+": "+d.n.name+" has "+want, func() error {
			if got := d.rows(); got != want {
				return &api.Error{Message: "it has " + got}
			}
			return nil
		})
	}
}

// wantNodes wants every other node to have applied a change.
func wantNodes(t *testing.T, r api.ApplyResult, count int) {
	t.Helper()
	if len(r.Nodes) != count {
		t.Errorf("%d nodes have answered, want %d: %+v", len(r.Nodes), count, r.Nodes)
	}
	for _, n := range r.Nodes {
		if !n.InForce || n.Workloads != n.Of || n.Seconds <= 0 {
			t.Errorf("%+v", n)
		}
	}
}

// TestClusterPolicies: what is applied on one node holds between containers of two others, and goes on
// being a generation that can be rolled back, from any node.
func TestClusterPolicies(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 3)
	a, b, c, cart, web := l.shop()
	b.wantReach("without a policy", web, cart, 8080, true)

	r := a.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "nobody")}, Mode: "enforce", Wait: "2m"})
	wantNodes(t, r, 2)
	l.agree("applied on a", "cart=nobody", a, b, c)
	b.wantReach("nobody may", web, cart, 8080, false)
	g, err := b.client.History(ctx, 2) // the policy and the mode are replicated separately, and may arrive separately
	created, modes := 0, 0
	for _, g := range g {
		if created, modes = created+g.Created, modes+g.Modes; g.Who != l.nodes[0].name || g.Cause != desired.CauseCluster {
			t.Errorf("b's history has %+v", g)
		}
	}
	if err != nil || created != 1 || modes != 1 {
		t.Errorf("b's newest generations are %+v %v", g, err)
	}

	wantNodes(t, c.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "web")}, Wait: "2m"}), 2)
	b.wantReach("web may", web, cart, 8080, true)
	wantNodes(t, b.do(api.ApplyRequest{Do: api.DoRollback, Wait: "2m"}), 2)
	l.agree("rolled back on b", "cart=nobody", a, b, c)
	b.wantReach("nobody may again", web, cart, 8080, false)

	if _, err := a.client.SetMode(ctx, api.ServiceMode{Service: "shop/cart", Mode: "learn"}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "cart learns on b", func() error { return web.reaches(cart.v4, 8080) })
	a.do(api.ApplyRequest{Do: api.DoDelete, Names: []api.PolicyName{{Name: "cart"}}})
	l.agree("deleted on a", "", a, b, c)

	s, err := a.client.ClusterStatus(ctx)
	if err != nil || len(s.Members) != 3 || s.Convergence == nil || s.Encrypted == "" {
		t.Errorf("%+v %v", s, err)
	}
	eventually(t, "all hold the same", func() error {
		s, err := a.client.ClusterStatus(ctx)
		for _, m := range s.Members {
			if err == nil && (!m.Agrees || m.Behind+m.Ahead > 0 || m.State != "alive") {
				return fmt.Errorf("member %+v", m)
			}
		}
		return err
	})
}

// TestClusterRestart verifies that a node receives what was written while it was down, and that its older state does
// not win. An acknowledged write survives an immediate crash.
func TestClusterRestart(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	a, b := l.start(0), l.start(1)
	a.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "web"), fixture.Allowing("old", "web")}, Wait: "2m"})
	l.agree("applied on a", "cart=web old=web", a, b)
	b.stop()
	a.do(api.ApplyRequest{Do: api.DoDelete, Names: []api.PolicyName{{Name: "old"}}})
	a.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "api")}})
	a.kill() // right after the answer
	b = l.start(1)
	l.agree("b alone", "cart=web old=web", b)
	b.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("new", "b")}})
	a = l.start(0)
	l.agree("both are back", "cart=api new=b", a, b)
	a.stop()
	b.stop()
	for _, d := range []*process{a, b} {
		if logged := d.out.String(); strings.Contains(logged, "leak:") {
			t.Errorf("goroutines are left at the end: %s", logged[strings.Index(logged, "leak:"):])
		}
	}
	b = l.start(1)
	l.agree("b alone again", "cart=api new=b", b)
}

// TestClusterAloneFirst verifies that nodes share the policies that they had before they met, and that each keeps its
// version of a policy that both had, until a user makes them equal.
func TestClusterAloneFirst(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name        string
		established bool // a wrote its policies as a member
		choice      string
	}{{"two single hosts", false, "both"}, {"a host joins a cluster", true, "b"}} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			l := newClusterLab(t, 2)
			var a *process
			if tt.established {
				a = l.start(0)
			} else {
				a = l.nodes[0].start()
			}
			b := l.nodes[1].start()
			same := fixture.Allowing("same", "x")
			a.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "a"), fixture.Allowing("mine", "a"), same}})
			b.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "b"), fixture.Allowing("other", "b"), same}})

			for _, when := range []string{"they met", "they restarted"} {
				a.stop()
				b.stop()
				a, b = l.start(0), l.start(1)
				b.wantConflicts("shop/cart")
				l.agree(when, "cart=a mine=a other=b same=x", a)
				l.agree(when, "cart=b mine=a other=b same=x", b)
			}

			// A change in the cluster also replaces the policies of a node that is down, except one with a conflict.
			a.stop()
			b.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", tt.choice), fixture.Allowing("mine", "b")}})
			a = l.start(0)
			l.agree("b changed its version", "cart=a mine=b other=b same=x", a)
			a.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", tt.choice)}})
			l.agree("a user chose", "cart="+tt.choice+" mine=b other=b same=x", a, b)
			a.wantConflicts()
			b.wantConflicts()
		})
	}
}

// TestClusterRefused verifies that a node reports a policy that it rejects, and still accepts the others.
func TestClusterRefused(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	a, b := l.start(0), l.start(1)
	file := fixture.Allowing("cart", "file")
	b.n.must(os.WriteFile(filepath.Join(b.n.dir, "policies", "cart.yaml"), []byte(file.Data), 0o600))
	l.agree("b has a file", "cart=file", b)
	r := a.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "web"), fixture.Allowing("more", "web")}, Wait: "2m"})
	if len(r.Nodes) != 1 || r.Nodes[0].InForce || !strings.Contains(r.Nodes[0].Error, "cart.yaml") {
		t.Errorf("%+v", r.Nodes)
	}
	l.agree("the rest is active", "cart=file more=web", b)
	s, err := b.client.Status(ctx)
	if err != nil || !strings.Contains(strings.Join(s.PolicyErrors, "\n"), "which takes precedence") {
		t.Errorf("status says %q %v", s.PolicyErrors, err)
	}
	b.wantAlert("cluster", "what b cannot take", func(x alert.Alert) bool { return strings.Contains(x.Reason, l.nodes[0].name) })
}

// TestClusterOddLabels: what an image says of itself does not make its container unknown to other nodes.
func TestClusterOddLabels(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	a, b := l.start(0), l.start(1)
	cart, web := l.nodes[0].routed("cart-1"), l.nodes[1].routed("web-1")
	cart.serve(8080)
	a.add(cart)
	a.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "web")}, Mode: "enforce", Wait: "2m"})
	if web.reaches(cart.v4, 8080) == nil {
		t.Fatal("cart is open")
	}
	req := web.request("ADD")
	req.Labels["org.opencontainers.image.description"] = strings.Repeat("A web server. ", 100)
	req.Labels["summary"] = "two\nlines\x1b[2J"
	b.cni(req)
	eventually(t, "web may", func() error { return web.reaches(cart.v4, 8080) })
	if list := a.alertsOf("cluster"); len(list) > 0 {
		t.Errorf("the honest node is alerted: %+v", list)
	}
}
