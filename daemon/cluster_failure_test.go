package daemon

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

// TestClusterDead verifies that the workloads of a dead node keep their identities only for cluster.grace, and
// regain them when it returns. Policies follow both changes.
func TestClusterDead(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	a, b := l.start(0, "grace: 4s"), l.start(1)
	cart, web := l.nodes[0].routed("cart-1"), l.nodes[1].routed("web-1")
	cart.serve(8080)
	a.add(cart)
	b.add(web)
	a.knows("web-1")
	b.knows("cart-1")
	a.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "web")}, Mode: "enforce", Wait: "2m"})
	a.wantReach("web may", web, cart, 8080, true)
	killed := time.Now()
	b.kill()
	a.forgets("web-1")
	if after := time.Since(killed); after < 4*time.Second {
		t.Errorf("web-1 was forgotten after %v, before its node was dead for 4 s", after)
	}
	eventually(t, "an address of nobody is let in no more", func() error {
		return web.isDenied(cart.v4, 8080)
	})
	l.start(1)
	a.knows("web-1")
	eventually(t, "web is let in again", func() error { return web.reaches(cart.v4, 8080) })
}

// TestClusterForget: a node that is removed for good is gone at once, on all nodes, and does not come
// back with the key that it had, until somebody lets it.
func TestClusterForget(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 3)
	a, b, c := l.start(0), l.start(1), l.start(2)
	web := l.nodes[1].pod("web-1")
	b.add(web)
	a.knows("web-1")
	c.knows("web-1")
	name := l.nodes[1].name
	if _, err := a.client.ClusterForget(ctx, api.ClusterForget{Node: name}); !api.HasCode(err, api.Conflict) {
		t.Errorf("forgetting a node that is alive: %v", err)
	}
	b.stop()
	state := func(d *process, want string) {
		t.Helper()
		eventually(t, d.n.name+" has "+name+" as "+want, func() error {
			s, err := d.client.ClusterStatus(ctx)
			d.n.must(err)
			for _, m := range s.Members {
				if m.Node == name && m.State == want {
					return nil
				}
				if m.Node == name && want == "" {
					return fmt.Errorf("members: %+v", s.Members)
				}
			}
			if want == "" {
				return nil
			}
			return fmt.Errorf("members: %+v", s.Members)
		})
	}
	state(a, "dead")
	state(c, "dead")
	if _, err := a.client.ClusterForget(ctx, api.ClusterForget{Node: name}); err != nil {
		t.Fatal(err)
	}
	if w := a.remote("web-1"); w != nil {
		t.Errorf("still known: %+v", w)
	}
	c.forgets("web-1")
	b = l.start(1)
	time.Sleep(2 * time.Second) // it tries to come back meanwhile
	state(a, "")
	state(c, "")
	a.stop()
	a = l.start(0)
	time.Sleep(time.Second)
	if w := a.remote("web-1"); w != nil {
		t.Errorf("a node that is gone for good came back by a restart: %+v", w)
	}
	if _, err := c.client.ClusterForget(ctx, api.ClusterForget{Node: name, Back: true}); err != nil {
		t.Fatal(err)
	}
	b.stop() // or it comes back by itself, in its own time
	l.start(1)
	a.knows("web-1")
}

// TestClusterDamaged verifies that a damaged stored state is reported and fetched again, and that no policy is lost.
func TestClusterDamaged(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	a, b := l.start(0), l.start(1)
	web := l.nodes[1].pod("web-1")
	b.add(web)
	a.knows("web-1")
	a.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "web")}, Wait: "2m"})
	a.stop()
	db, err := bbolt.Open(filepath.Join(l.nodes[0].dir, "state", "state.db"), 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		bucket := tx.Bucket([]byte("cluster"))
		damaged := append([]byte{}, bucket.Get([]byte("snapshot"))...)
		damaged[len(damaged)/2] ^= 1
		return bucket.Put([]byte("snapshot"), damaged)
	})
	if err == nil {
		err = db.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	a = l.start(0)
	if got := a.rows(); got != "cart=web" {
		t.Errorf("active %q", got)
	}
	if !strings.Contains(a.out.String(), "not usable") {
		t.Error("nobody was told")
	}
	a.knows("web-1")
	b.do(api.ApplyRequest{Do: api.DoDelete, Names: []api.PolicyName{{Name: "cart"}}})
	l.agree("deleted on b", "", a, b)
}

// TestClusterPartition: apart, both sides go on taking writes and enforcing; together again they hold the
// same, with the later of two writes.
func TestClusterPartition(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	a, b := l.start(0), l.start(1)
	a.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "web")}, Wait: "2m"})
	l.cut(1, true)
	r := a.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "a"), fixture.Allowing("mine", "a")}, Wait: "1s"})
	if len(r.Nodes) != 1 || r.Nodes[0].InForce || r.Nodes[0].Error == "" {
		t.Errorf("a node that is cut off: %+v", r.Nodes)
	}
	b.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "b"), fixture.Allowing("other", "b")}})
	a.wantRows("a apart", "cart=a mine=a")
	b.wantRows("b apart", "cart=b other=b")
	l.cut(1, false)
	eventually(t, "healed", func() error {
		x, y := a.rows(), b.rows()
		if x == y && x == "cart=b mine=a other=b" {
			return nil
		}
		return &api.Error{Message: x + " and " + y}
	})
	eventually(t, "the same state", func() error {
		x, err := a.client.ClusterStatus(ctx)
		a.n.must(err)
		y, err := b.client.ClusterStatus(ctx)
		b.n.must(err)
		if x.Registers != y.Registers {
			return fmt.Errorf("%s and %s", x.Registers, y.Registers)
		}
		return nil
	})
}

// TestClusterLeave verifies that a leaving node notifies the others when it stops, so that they do not wait for
// cluster.grace to pass. It can return with the same identity.
func TestClusterLeave(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	a, b := l.start(0), l.start(1)
	b.add(l.nodes[1].pod("web-1"))
	a.knows("web-1")
	if r, err := b.client.ClusterLeave(ctx, api.ClusterLeave{}); err != nil || r.Node != l.nodes[1].name {
		t.Fatalf("leave: %+v, %v", r, err)
	}
	b.stop()
	a.forgets("web-1")
	s, err := a.client.ClusterStatus(ctx)
	a.n.must(err)
	for _, m := range s.Members {
		if m.Node == l.nodes[1].name && m.State != "left" {
			t.Errorf("a node that said goodbye is %s", m.State)
		}
	}
	l.start(1)
	a.knows("web-1")
}
