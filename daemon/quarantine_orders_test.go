package daemon

import (
	"crypto/ed25519"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/auditing"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/kernelprofile"
	"github.com/bulkhead-firewall/bulkhead/policy/sign"
)

// quarantine sends a request, which every node has to confirm.
func (d *process) quarantine(t *testing.T, r api.QuarantineRequest) api.QuarantineResult {
	t.Helper()
	out, err := d.client.Quarantine(ctx, r)
	if err != nil || slices.ContainsFunc(out.Workloads, func(w api.QuarantinedWorkload) bool { return w.Problem != "" }) {
		t.Fatalf("%+v: got %+v, %v", r, out, err)
	}
	return out
}

func (d *process) awaitQuarantines(t *testing.T, want ...string) {
	t.Helper()
	eventually(t, "the list of quarantines", func() error {
		list, err := d.client.Quarantines(ctx)
		var got []string
		for _, q := range list.Quarantines {
			got = append(got, q.Source+" "+q.Name)
		}
		if err != nil || !slices.Equal(got, want) {
			return fmt.Errorf("got %q, %v, want %q", got, err, want)
		}
		return nil
	})
}

// TestQuarantineOnOtherNodes sets a quarantine on a node that then goes away. A node that joins later applies it to a new
// replica, and lifts it.
func TestQuarantineOnOtherNodes(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 3)
	a, b := l.start(0), l.start(1)
	cart, web := l.nodes[0].routed("cart-1"), l.nodes[0].routed("web-1")
	a.add(cart, web)
	cart.serve(8080)
	b.knows("web-1")
	l.nodes[0].must(web.reaches(cart.v4, 8080))

	if r := b.quarantine(t, api.QuarantineRequest{Services: []string{"shop/web"}}); len(r.Workloads) != 1 {
		t.Fatalf("got %+v, want one workload", r)
	}
	l.nodes[0].must(web.isDenied(cart.v4, 8080))
	b.kill()

	c := l.start(2)
	c.knows("web-1")
	c.awaitQuarantines(t, "command shop/web")
	replica := l.nodes[2].routed("web-2")
	c.add(replica)
	l.nodes[2].must(replica.isDenied(cart.v4, 8080))

	c.quarantine(t, api.QuarantineRequest{Services: []string{"shop/web"}, Lift: true})
	l.nodes[0].must(web.reaches(cart.v4, 8080))
	l.nodes[2].must(replica.reaches(cart.v4, 8080))

	// A node that has only received the orders names their authors.
	eventually(t, "the history of the quarantine", func() error {
		page, err := a.client.Records(ctx, api.RecordQuery{Kind: api.RecordChanges})
		var authors []string
		for _, change := range page.Changes {
			if change.Cause == "quarantine" {
				authors = append(authors, change.Who)
			}
		}
		if user := auditing.OwnUser(); err != nil || !slices.Equal(authors, []string{user, user}) {
			return fmt.Errorf("got the authors %q, %v; want %s twice", authors, err, user)
		}
		return nil
	})

	// The returning node has stored the quarantine, and must not bring it back.
	l.start(1).awaitQuarantines(t)
	l.nodes[0].must(web.reaches(cart.v4, 8080))
}

// TestPeerRefusesWithoutDaemon covers a workload whose own rules lack its quarantine. A peer with open ingress refuses it,
// also while its own daemon is down, and follows a lift that it has missed when that returns.
func TestPeerRefusesWithoutDaemon(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	l.lines = "defaultMode: enforce\n"
	a, b := l.start(0), l.start(1)
	web, cart := l.nodes[0].routed("web-1"), l.nodes[1].routed("cart-1")
	a.add(web)
	b.add(cart)
	cart.serve(8080)
	b.knows("web-1")
	l.nodes[0].must(web.reaches(cart.v4, 8080))

	a.kill()
	_, err := b.client.Quarantine(ctx, api.QuarantineRequest{Services: []string{"shop/web"}})
	l.nodes[1].must(err)
	l.nodes[0].must(web.isDenied(cart.v4, 8080))
	b.kill()
	l.nodes[0].must(web.isDenied(cart.v4, 8080))

	l.start(0).quarantine(t, api.QuarantineRequest{Services: []string{"shop/web"}, Lift: true})
	l.start(1)
	eventually(t, "the peer follows the lift", func() error { return web.reaches(cart.v4, 8080) })
}

// TestQuarantineEnds verifies what ends each kind of quarantine, and what does not.
func TestQuarantineEnds(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start("defaultMode: alert", "responses: [{kinds: [denied], do: quarantine, for: 1h, severity: low, services: [shop/ad]}]")
	web, ad, cart, db := n.pod("web-1"), n.pod("ad-1"), n.pod("cart-1"), n.pod("db-1")
	d.add(web, ad, cart, db)
	cart.serve(8080)
	db.serve(8080)
	d.apply("", fixture.Allowing("cart", "nobody"))
	n.must(web.reaches(cart.v4, 8080))
	var id string
	d.wantAlert(alert.DeniedBy, "of web", func(a alert.Alert) bool { id = a.ID; return a.Client.Service == "shop/web" })
	mark := func(m api.AlertMark) {
		t.Helper()
		_, err := d.client.MarkAlert(ctx, m)
		n.must(err)
	}

	// The rules are active when the request returns.
	mark(api.AlertMark{ID: id, Quarantine: "1h"})
	n.must(web.isDenied(db.v4, 8080))
	if s, err := d.client.Status(ctx); err != nil || len(s.Expiring) != 1 || !strings.HasPrefix(s.Expiring[0], "shop/web-1 is in quarantine until ") {
		t.Errorf("status: got the deadlines %q, %v; want that of the quarantine", s.Expiring, err)
	}
	d.wantAlert(alert.DeniedBy, "with the end of its quarantine", func(a alert.Alert) bool {
		endsInAnHour := func(r alert.Response) bool { return r.QuarantineUntil.Sub(r.Time).Round(time.Minute) == time.Hour }
		return a.ID == id && slices.ContainsFunc(a.Details.Responses, endsInAnHour)
	})
	d.quarantine(t, api.QuarantineRequest{Workloads: []string{"shop/web-1"}})
	mark(api.AlertMark{ID: id, Ack: true})
	d.awaitQuarantines(t, "command shop/web-1")
	n.must(web.isDenied(db.v4, 8080))

	d.quarantine(t, api.QuarantineRequest{Workloads: []string{"shop/web-1"}, For: "1s"})
	eventually(t, "its time is over", func() error { return web.reaches(db.v4, 8080) })

	n.must(ad.reaches(cart.v4, 8080))
	d.awaitQuarantines(t, "response shop/ad-1")
	if r := d.quarantine(t, api.QuarantineRequest{Services: []string{"shop/ad", "shop/web"}, Lift: true}); !slices.Equal(r.NotFound, []string{"shop/web"}) {
		t.Errorf("the lift has found nothing for %q, want only the service whose quarantine has expired", r.NotFound)
	}
	n.must(ad.reaches(db.v4, 8080))

	// No rule would help a client that has lost a quarantined server.
	d.quarantine(t, api.QuarantineRequest{Services: []string{"shop/db"}})
	n.must(cart.isDenied(db.v4, 8080))
	d.wantAlert(alert.DeniedBy, "of cart, without the advice to allow it", func(a alert.Alert) bool {
		return a.Client.Service == "shop/cart" && strings.Contains(a.Advice, "quarantine") && !strings.Contains(a.Advice, "allow") && a.Details.Commands == nil
	})
}

func TestQuarantineIsSigned(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	team := fixture.NewSigner(7)
	trust := fmt.Sprintf("trust: [%s]", sign.FormatPublic(ed25519.PublicKey(team.Public())))
	a, b := l.start(0, trust), l.start(1, trust)
	cart, web := l.nodes[1].routed("cart-1"), l.nodes[1].routed("web-1")
	b.add(cart, web)
	cart.serve(8080)
	a.knows("web-1")
	refused := func(r api.QuarantineRequest, want string) {
		t.Helper()
		if _, err := a.client.Quarantine(ctx, r); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", r, err, want)
		}
	}
	order := sign.Order{Kind: sign.KindQuarantine, Of: api.QuarantineOfService, Namespace: "shop", Name: "web"}
	set := api.QuarantineRequest{Signed: team.Order(t, 1, order)}
	order.Lift = true

	refused(api.QuarantineRequest{Services: []string{"shop/web"}}, "--quarantine service/shop/web=on")
	a.quarantine(t, set)
	refused(api.QuarantineRequest{Services: []string{"shop/web"}, Lift: true}, "--quarantine service/shop/web=lift")
	l.nodes[1].must(web.isDenied(cart.v4, 8080))

	a.quarantine(t, api.QuarantineRequest{Signed: team.Order(t, 2, order)})
	refused(set, "newer signature")
	l.nodes[1].must(web.reaches(cart.v4, 8080))
}

// TestIncompleteQuarantine verifies that no output claims success while the node cannot filter published ports.
func TestIncompleteQuarantine(t *testing.T) {
	t.Setenv(kernelprofile.Variable, "ct")
	n := newNode(t)
	d := n.start()
	db := n.pod("db-1")
	d.publishDB(db, "ingress: []")
	w, err := d.workload(db.id)
	n.must(err)

	r, err := d.client.Quarantine(ctx, api.QuarantineRequest{Services: []string{w.Service}})
	if err != nil || len(r.Workloads) != 1 || !strings.Contains(r.Workloads[0].Problem, "refused a table") {
		t.Errorf("got %+v, %v, want a workload whose table was refused", r, err)
	}
	s, err := d.client.Status(ctx)
	if err != nil || !strings.Contains(fmt.Sprint(s.Quarantines), "db-1 is not cut off completely") {
		t.Errorf("status: got %q, %v", s.Quarantines, err)
	}
}

// TestQuarantineOutlastsSwitchWithoutDaemon verifies that such a switch opens all other workloads.
func TestQuarantineOutlastsSwitchWithoutDaemon(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	lines := []string{"defaultMode: enforce", "onDeny: Reject", "holder: " + n.holder()}
	d, cart, bad := n.victim(lines...)
	web := n.pod("web-1")
	d.add(web)
	d.apply("", api.File{Name: "cart.yaml", Data: fixture.CartOnly})
	d.quarantine(t, api.QuarantineRequest{Services: []string{"shop/web"}})
	d.kill()

	if out, err := n.useSwitch(); err != nil || !strings.Contains(out, `"kept":1`) {
		t.Fatalf("got %v: %s; want one workload that keeps its rules", err, out)
	}
	n.must(bad.reaches(cart.v4, 8080))
	n.must(web.isDenied(cart.v4, 8080))
	start := func(id, name string) api.CNIRequest {
		return api.CNIRequest{ContainerID: id, Args: map[string]string{"K8S_POD_NAMESPACE": "shop", "K8S_POD_NAME": name}}
	}
	if list := n.files().Quarantines(); !list.Cover(start("new", "web-2")) || list.Cover(start(bad.id, "bad-1")) {
		t.Errorf("the plugin reads %+v, want only the replicas of shop/web to wait", list)
	}

	d = n.start(lines...)
	d.awaitSwitch(true)
	n.must(web.isDenied(cart.v4, 8080))
	eventually(t, "the open periods", func() error {
		page, err := d.client.Records(ctx, api.RecordQuery{Kind: api.RecordProtection})
		open := map[string]bool{}
		for _, p := range page.Protection {
			open[p.Workload] = open[p.Workload] || strings.Contains(p.Reason, "removed its rules")
		}
		if err != nil || !open["shop/cart-1"] || open["shop/web-1"] {
			return fmt.Errorf("got %v, %v; want cart-1 and not web-1", open, err)
		}
		return nil
	})

	d.quarantine(t, api.QuarantineRequest{Services: []string{"shop/web"}, Lift: true})
	n.must(web.reaches(cart.v4, 8080))
	if list := n.files().Quarantines(); len(list) > 0 {
		t.Errorf("after the lift, the plugin reads %+v", list)
	}
}
