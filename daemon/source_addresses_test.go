package daemon

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// awaitGrant waits until the review proposes these source and shared addresses.
func (p *process) awaitGrant(sources, shared []netip.Addr) (g api.Grant) {
	p.n.t.Helper()
	eventually(p.n.t, "a proposed grant", func() error {
		r, err := p.client.Review(ctx)
		if err != nil || len(r.Grants) != 1 || fmt.Sprint(r.Grants[0].Sources, r.Grants[0].Shared) != fmt.Sprint(sources, shared) {
			return fmt.Errorf("got %+v, %v", r.Grants, err)
		}
		g = r.Grants[0]
		return nil
	})
	return g
}

// allowGrant does what "alerts allow" does.
func (p *process) allowGrant(g api.Grant) {
	p.n.t.Helper()
	change, err := p.client.AlertChange(ctx, api.AlertChangeRequest{ID: g.Alert, Allow: true})
	p.n.must(err)
	p.apply("", change.Files...)
}

// TestGatewayPod follows a pod that routes for outside hosts from learn to enforce. The operator works on the
// other node.
func TestGatewayPod(t *testing.T) {
	t.Parallel()
	a, b := dualStackNodes(t, "")
	gateway, app, db := a.dualStackPod("gateway-1", b), b.dualStackPod("app-1", a), b.dualStackPod("db-1", a)
	office := gateway.nested("office")
	office.v4, office.v6 = mustAddr("198.51.100.7"), mustAddr("2001:db8::7")
	gateway.sh("set -e; sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1; ip addr add 198.51.100.1/24 dev inner; ip addr add 2001:db8::1/64 dev inner nodad")
	office.sh(`set -e; ip link set eth0 up; ip addr add 198.51.100.7/24 dev eth0; ip addr add 2001:db8::7/64 dev eth0 nodad
		ip route add default via 198.51.100.1; ip route add default via 2001:db8::1`)
	const routes = "ip route add 198.51.100.0/24 via %s && ip route add 2001:db8::/64 via %s"
	a.n.asPod().sh(fmt.Sprintf(routes, gateway.v4, gateway.v6))
	b.n.asPod().sh(fmt.Sprintf(routes, "10.99.0.1", "fd00:99::1"))
	app.serve(80)
	db.serve(80)
	a.awaitRules(gateway, "oif != ")
	office.awaitPath(app.addrs(), 80)
	a.wantAlert(alert.Spoof, "of passed frames", func(x alert.Alert) bool { return x.Verdict == policy.Alert && x.Severity == alert.Medium })

	grant := b.awaitGrant(office.addrs(), nil)
	for service, want := range map[string]bool{"shop/gateway": true, "shop/app": false} {
		eventually(t, "the generated policy of "+service, func() error {
			text, err := b.client.Generate(ctx, "shop", service, "native")
			if err == nil && (!strings.Contains(text, "kind: Policy") || strings.Contains(text, "# This service sends frames with a foreign source") != want) {
				err = fmt.Errorf("want a comment about the grant = %v, got:\n%s", want, text)
			}
			return err
		})
	}
	breaks := func(service string) bool {
		preview, err := b.client.Preview(ctx, api.ApplyRequest{Mode: "enforce", Services: []string{service}})
		b.n.must(err)
		return slices.ContainsFunc(preview.Breaks, func(r api.PreviewRow) bool { return strings.Contains(r.Reason, "source address 198.51.100.7") })
	}
	for service, want := range map[string]bool{"shop/gateway": true, "shop/app": true, "shop/db": false} {
		if got := breaks(service); got != want {
			t.Errorf("the preview of enforcing %s names the frames: %v, want %v", service, got, want)
		}
	}
	a.mode("shop/db", "enforce")
	office.wantPath(app.addrs(), 80, true)
	office.wantPath(db.addrs(), 80, false)
	replica := b.dualStackPod("db-2", a)
	a.awaitRules(gateway, replica.v6.String())
	a.mode("shop/gateway", "enforce")
	office.wantPath(app.addrs(), 80, false)

	b.allowGrant(grant)
	office.awaitPath(db.addrs(), 80)
	a.isolate("gateway", egressTo("app", 80))
	office.wantPath(app.addrs(), 80, true)
	office.wantPath(db.addrs(), 80, false)
}

// TestFloatingAddress: an address that pods share works in learn mode. Once granted, it has their identity on
// every node, also after it moved.
func TestFloatingAddress(t *testing.T) {
	t.Parallel()
	a, b := dualStackNodes(t, "")
	first, second := a.dualStackPod("lb-1", b), a.dualStackPod("lb-2", b)
	client, other := b.dualStackPod("client-1", a), b.dualStackPod("other-1", a)
	floating := []netip.Addr{a.n.v4(200), a.n.v6(200)}
	configure := func(p *pod, verb string) {
		p.sh(fmt.Sprintf("ip addr %s %s/32 dev eth0 && ip addr %[1]s %[3]s/128 dev eth0 nodad", verb, floating[0], floating[1]))
		a.n.asPod().sh("ip neigh flush dev br0")
	}
	reachable := func() {
		for _, address := range floating {
			eventually(t, "the floating address", func() error { return client.reaches(address, 80) })
		}
	}
	first.serve(80)
	second.serve(80)
	configure(first, "add")
	reachable()
	a.allowGrant(a.awaitGrant(nil, floating))
	a.isolate("lb", ingressFrom("client", 80))
	b.isolate("client", egressTo("lb", 80))
	reachable()
	configure(first, "del")
	configure(second, "add")
	reachable()
	for _, address := range floating {
		a.n.must(other.isDenied(address, 80))
	}
	if m := a.mode("shop/lb", "enforce"); m.Workloads != 2 {
		t.Errorf("shop/lb has %d workloads, want 2", m.Workloads)
	}
}

// TestRouterWithOneInterface: what a pod forwards back out of its interface is its ingress and its egress.
func TestRouterWithOneInterface(t *testing.T) {
	t.Parallel()
	a, b := dualStackNodes(t, "")
	router, app, db := a.dualStackPod("router-1", b), a.dualStackPod("app-1", b), b.dualStackPod("db-1", a)
	router.sh(`set -e; sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0
		nft 'table inet router { chain post { type nat hook postrouting priority 100; iif eth0 masquerade; }; }'`)
	app.sh(fmt.Sprintf("sysctl -qw net.ipv6.conf.eth0.accept_redirects=0 && ip route add %s via %s && ip route add %s via %s", db.v4, router.v4, db.v6, router.v6))
	db.serve(80)
	a.awaitRules(router, "oif != ")
	app.awaitPath(db.addrs(), 80)
	for _, edge := range []string{"shop/app shop/router TCP/80", "shop/router shop/db UDP/80"} {
		eventually(t, edge, func() error { return a.sees(edge) })
	}
	a.isolate("router", egressTo("db", 80))
	app.wantPath(db.addrs(), 80, false)
	a.wantAlert(alert.DeniedBy, "of the router's ingress", func(x alert.Alert) bool { return x.Client.Service == "shop/app" })
}
