package daemon

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/gopacket/pcapgo"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

// responded waits for what was done about alerts of a service.
func (p *process) responded(service, want string) alert.Alert {
	p.n.t.Helper()
	return p.wantAlert("", "with response "+want, func(a alert.Alert) bool {
		for _, r := range a.Details.Responses {
			if a.Client.Service == service && strings.Contains(r.Text, want) {
				return true
			}
		}
		return false
	})
}

// TestQuarantine verifies that the workload of an alert is reached only by its node and that its packets are captured, across
// a restart, until the alert is acknowledged. A rule that is being tried only reports.
func TestQuarantine(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	const rules = "responses:\n- {kinds: [denied], do: quarantine, for: 1h, severity: low, services: [shop/web]}\n" +
		"- {kinds: [denied], do: capture, for: 1h, severity: low}\n- {kinds: [denied], do: quarantine, severity: low, services: [shop/ad], preview: true}\n"
	d := n.start("defaultMode: alert", rules)
	web, ad, cart, db := n.pod("web-1"), n.pod("ad-1"), n.pod("cart-1"), n.pod("db-1")
	d.add(web, ad, cart, db)
	cart.serve(8080)
	db.serve(8080)
	web.serve(8080)
	d.apply("", fixture.Allowing("cart", "nobody"))
	open, err := web.dial(db.v4, 8080)
	n.must(err)
	defer open.Close()
	for _, p := range []*pod{web, ad} { // in mode alert it passes
		n.must(p.reaches(db.v4, 8080))
		n.must(p.reaches(cart.v4, 8080))
	}
	a := d.responded("shop/web", "shop/web-1 is in quarantine")
	d.responded("shop/ad", "preview: shop/ad-1 would reach nothing")
	cut := func(when string) {
		t.Helper()
		eventually(t, when+": web reaches nobody", func() error {
			if web.reaches(db.v4, 8080) == nil || db.reaches(web.v4, 8080) == nil {
				return errors.New("it reaches db, or db reaches it")
			}
			return nil
		})
		n.must(reachesFromNode(n, web))
		n.must(ad.reaches(db.v4, 8080))
	}

	// A call that begins before the rules are active is ended instead of denied, which is a flow but not an alert.
	eventually(t, "the open connection is ended", func() error {
		flows, err := d.client.Flows(ctx, api.FlowQuery{})
		if !slices.ContainsFunc(flows, func(f api.Flow) bool { return f.Event == "ended" && f.Server == "shop/db" }) {
			return fmt.Errorf("not among %+v: %v", flows, err)
		}
		return nil
	})
	cut("at first")
	s, err := d.client.Status(ctx)
	if err != nil || len(s.Expiring) != 1 || !strings.HasPrefix(s.Expiring[0], "shop/web-1 is in quarantine until ") || !strings.HasSuffix(s.Expiring[0], "; bulkhead alerts ack "+a.ID+" ends that") {
		t.Errorf("status: %q, %v", s.Expiring, err)
	}
	modes, err := d.client.Modes(ctx)
	n.must(err)
	for _, m := range modes {
		if reported := strings.Contains(fmt.Sprint(m.Warnings), "shop/web-1 is in quarantine until "); reported != (m.Service == "shop/web") {
			t.Errorf("mode of %s warns of %q", m.Service, m.Warnings)
		}
	}
	x, err := d.client.Explain(ctx, api.ExplainRequest{Client: "shop/web", Server: "shop/db", Protocol: "TCP", Port: 8080})
	if err != nil || x.Verdict != "deny" || !strings.Contains(fmt.Sprint(x.Egress), "quarantine") {
		t.Errorf("explain: %+v, %v", x, err)
	}
	d.wantAlert(alert.DeniedBy, "that says why", func(a alert.Alert) bool {
		for _, e := range a.Details.Edges {
			if e.Server == "shop/db" && strings.Contains(e.Reason, "it is in quarantine until") {
				return true
			}
		}
		return false
	})
	d.kill()
	d = n.start("defaultMode: alert", rules)
	cut("after a restart")
	if _, err := d.client.MarkAlert(ctx, api.AlertMark{ID: a.ID, Ack: true}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "web is free again", func() error { return web.reaches(db.v4, 8080) })
	d.responded("shop/web", "the quarantine ended")

	files, err := filepath.Glob(filepath.Join(n.dir, "state", "captures", "*"+a.ID+"*.pcapng"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no packets: %v, %v", files, err)
	}
	f, err := os.Open(files[0])
	n.must(err)
	defer f.Close()
	r, err := pcapgo.NewNgReader(f, pcapgo.DefaultNgReaderOptions)
	n.must(err)
	if data, _, err := r.ReadPacketData(); err != nil || len(data) < 14 {
		t.Errorf("the first packet: %d bytes, %v", len(data), err)
	}
}

// TestRaisedMode: policies are enforced for a while, and then the service has the mode that it had; not where that broke
// what others were seen to do.
func TestRaisedMode(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start("defaultMode: alert", "responses: [{kinds: [denied], do: enforce, for: 10s, severity: low}]")
	web, cart, ad, db := n.pod("web-1"), n.pod("cart-1"), n.pod("ad-1"), n.pod("db-1")
	d.add(web, cart, ad, db)
	cart.serve(8080)
	db.serve(8080)
	n.must(ad.reaches(db.v4, 8080)) // no policy is about it yet
	d.apply("", egressOnly("web", "nobody"), egressOnly("ad", "nobody"))
	n.must(web.reaches(cart.v4, 8080))
	d.responded("shop/web", "shop/web is in mode enforce until")
	denied := false
	d.wantAlert("", "with the end of the response", func(a alert.Alert) bool {
		denied = denied || web.knock(cart.v4, 8080) != nil
		return a.Client.Service == "shop/web" && slices.ContainsFunc(a.Details.Responses, func(r alert.Response) bool {
			return strings.Contains(r.Text, "shop/web is in mode alert again")
		})
	})
	if !denied {
		t.Error("web reached cart all the time")
	}
	n.must(ad.reaches(cart.v4, 8080))
	d.responded("shop/ad", "shop/ad stays in mode alert: enforce would break shop/ad → shop/db TCP/8080")
	n.must(web.reaches(cart.v4, 8080)) // a round later, the denials during the response have not started another
}

// TestResponseForNobody verifies that status reports a service that no alert can match.
func TestResponseForNobody(t *testing.T) {
	t.Parallel()
	d := newNode(t).start("responses: [{kinds: [denied], do: quarantine, services: [web]}]")
	eventually(t, "a warning", func() error {
		s, err := d.client.Status(ctx)
		if err != nil || !strings.Contains(strings.Join(s.Warnings, "\n"), `service "web": want namespace/name; the entry is ignored`) {
			return fmt.Errorf("%q, %v", s.Warnings, err)
		}
		return nil
	})
}

// egressOnly lets a service call only another one.
func egressOnly(app, to string) api.File {
	return api.File{Name: app + "-out.yaml", Data: fmt.Sprintf(`apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: %[1]s-out, namespace: shop}
spec:
  podSelector: {matchLabels: {app: %[1]s}}
  policyTypes: [Egress]
  egress: [{to: [{podSelector: {matchLabels: {app: %[2]s}}}]}]
`, app, to)}
}
