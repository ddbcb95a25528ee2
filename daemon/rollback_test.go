//go:build rollback

package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

// TestRollbackToRelease runs the released bulkheadd in BULKHEAD_OLD_BIN on the state of this code, and upgrades again.
func TestRollbackToRelease(t *testing.T) {
	n := newNode(t)
	d := n.start()
	run := func(program string) {
		d.stop()
		n.program = program
		d = n.start()
	}
	released := filepath.Join(os.Getenv("BULKHEAD_OLD_BIN"), "bulkheadd")
	web, cart, bad := n.pod("web-1"), n.pod("cart-1"), n.pod("bad-1")
	d.add(web, cart, bad)
	cart.serve(8080)
	enforced := func(when string, want bool) {
		t.Helper()
		d.wantReach(when, web, cart, 8080, true)
		d.wantReach(when, bad, cart, 8080, !want)
	}
	d.apply("enforce", fixture.Allowing("cart", "web"), api.File{Name: "ban.yaml", Data: "apiVersion: bulkhead.dev/v1alpha1\nkind: GlobalPolicy\n" +
		"metadata: {name: ban}\nspec: {namespaceSelector: {}, ingress: [{action: Deny, ports: [{port: 9000}]}]}"})
	d.do(cutting("1h"))
	run(released)
	d.do(api.ApplyRequest{Do: api.DoRollback, Pending: 2})
	enforced("the release undoes the pending change", true)
	late := n.pod("cart-2")
	d.add(late)
	late.serve(8080)
	n.must(bad.isDenied(late.v4, 8080))

	for _, step := range []struct{ name, on, lift string }{{"lifted by the release", "", released}, {"turned on by the release", released, ""}} {
		run(step.on)
		d.mode("*", "learn")
		run(step.lift)
		enforced("the switch, before it is "+step.name, false)
		d.do(api.ApplyRequest{Do: api.DoLift})
		enforced(step.name, true)
		run("")
		enforced(step.name+", after an upgrade", true)
		if s, err := d.client.Status(ctx); err != nil || s.Emergency != nil || len(s.PolicyErrors) > 0 || strings.Contains(fmt.Sprint(s.Warnings), "damaged") {
			t.Errorf("%s: %+v, %v", step.name, s, err)
		}
	}
}

// TestRollbackToReleaseWithHolder verifies that the release takes over the node's tables, which the holder owns.
func TestRollbackToReleaseWithHolder(t *testing.T) {
	l := newBlocklistLab(t, "1")
	holder := l.withHolder()
	for _, program := range []string{filepath.Join(os.Getenv("BULKHEAD_OLD_BIN"), "bulkheadd"), ""} {
		l.d.apply("enforce", withBad, denyEgress)
		l.d.stop()
		l.n.program = program
		l.d = l.n.start("holder: " + holder)
		l.n.must(l.web.isDenied(l.bad.v4, 80))
		l.n.must(l.web.reaches(l.good.v4, 80))

		l.d.apply("", largeGroup(300, "203.0.113.8/30"))
		l.n.must(l.web.isDenied(l.good.v4, 80))
		l.n.must(l.web.reaches(l.bad.v4, 80))
	}
}
