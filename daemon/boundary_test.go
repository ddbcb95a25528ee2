package daemon

import (
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
)

// TestNestedContainers: traffic that a pod routes and translates is learned and filtered as the pod's own.
func TestNestedContainers(t *testing.T) {
	t.Parallel()
	a, b := dualStackNodes(t, "")
	runner, registry, db := a.dualStackPod("runner-1", b), b.dualStackPod("registry-1", a), b.dualStackPod("db-1", a)
	build := runner.nested("build")
	runner.sh(`set -e; sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
		ip addr add 172.17.0.1/24 dev inner; ip addr add fd17::1/64 dev inner nodad
		nft 'table inet engine {
			chain pre { type nat hook prerouting priority -100
				iif eth0 meta l4proto { tcp, udp } th dport 8080-8081 dnat ip to 172.17.0.2:80
				iif eth0 meta l4proto { tcp, udp } th dport 8080-8081 dnat ip6 to [fd17::2]:80
			}
			chain post { type nat hook postrouting priority 100; oif eth0 iif inner masquerade random; }
		}'`)
	build.sh(`set -e; ip link set eth0 up; ip addr add 172.17.0.2/24 dev eth0; ip addr add fd17::2/64 dev eth0 nodad
		ip route add default via 172.17.0.1; ip route add default via fd17::1`)
	for _, p := range []*pod{registry, db, build, runner} {
		p.serve(80)
	}
	a.awaitRules(runner, "oif != ")
	build.awaitPath(registry.addrs(), 80)
	db.awaitPath(runner.addrs(), 8080)
	engine := []netip.Addr{mustAddr("172.17.0.1"), mustAddr("fd17::1")}
	published, internal := db.keepOpen(runner.addrs(), 8080), build.keepOpen(engine, 80)
	for _, edge := range []string{"shop/runner shop/registry TCP/80", "shop/runner shop/registry UDP/80", "shop/db shop/runner TCP/8080", "shop/db shop/runner UDP/8080"} {
		eventually(t, edge, func() error { return a.sees(edge) })
	}
	if edges := a.edges(); len(edges) != 4 {
		t.Errorf("learned %v, want 4 edges", edges)
	}

	a.isolate("runner", "onDeny: Reject", egressTo("registry", 80), "ingress: [{ports: [{port: 8080}, {port: 8080, protocol: UDP}]}]")
	published()
	internal()
	build.wantPath(registry.addrs(), 80, true)
	runner.wantPath(registry.addrs(), 80, true)
	build.wantPath(engine, 80, true)
	registry.wantPath(runner.addrs(), 8080, true)
	db.wantPath(runner.addrs(), 8081, false)
	build.wantPath(db.addrs(), 80, false)
	for _, p := range []*pod{build, runner} {
		if err := p.reaches(db.v4, 80); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("%s to db: %v, want a reset", p.name, err)
		}
	}
	a.wantAlert(alert.DeniedBy, "of the build", func(x alert.Alert) bool { return x.Client.Service == "shop/runner" && x.Server.Service == "shop/db" })
	a.wantRevocation(runner, build, db, registry, 8080)
	if raw := a.alertsOf(alert.RawSocket); len(raw) > 0 {
		t.Errorf("forwarded packets were taken for raw frames: %+v", raw)
	}
}

// TestTunnelInPod: policy applies to the tunnel, not to the connections in it, also across a restart.
func TestTunnelInPod(t *testing.T) {
	t.Parallel()
	a, b := dualStackNodes(t, "")
	app, vpn := a.dualStackPod("app-1", b), b.dualStackPod("vpn-1", a)
	for i, ends := range [][2]*pod{{app, vpn}, {vpn, app}} {
		ends[0].sh(fmt.Sprintf("set -e; ip link add tunnel up type vxlan id 1 remote %s dstport 4789;"+
			"ip addr add 100.64.0.%d/24 dev tunnel; ip addr add fd64::%[2]d/64 dev tunnel nodad", ends[1].v4, 1+i))
	}
	vpn.serve(80)
	inside := []netip.Addr{mustAddr("100.64.0.2"), mustAddr("fd64::2")}
	a.awaitRules(app, "oif != ")
	app.awaitPath(inside, 80)
	app.awaitPath(vpn.addrs(), 80)
	open := app.keepOpen(inside, 80)
	a.isolate("app", egressTo("vpn", 4789), ingressFrom("vpn", 4789))
	open()
	app.wantPath(vpn.addrs(), 80, false)
	a.kill()
	a = a.n.spawn(filepath.Join(a.n.dir, "bulkheadd.yaml"))
	a.awaitRules(app, "oif != ")
	open()
	app.wantPath(inside, 80, true)
}

// TestGuestInPod: a guest that takes over the pod's addresses is learned and filtered on the node.
func TestGuestInPod(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]string{
		"bridge": "ip link add br0 up type bridge; ip link set eth0 master br0; ip link set eth0 address 02:00:00:00:77:01; ip link set inner master br0",
		"moved":  "ip link del inner; ip link set eth0 netns GUEST",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := dualStackNodes(t, "")
			vm, web, other := a.dualStackPod("vm-1", b), b.dualStackPod("web-1", a), b.dualStackPod("other-1", a)
			guest := vm.nested("guest")
			guest.sh("ip link set eth0 address " + strings.Fields(a.n.in(vm.nsName, "ip", "-br", "link", "show", "eth0"))[2])
			vm.sh("set -e; ip addr flush dev eth0; " + strings.ReplaceAll(script, "GUEST", guest.nsName))
			guest.sh(fmt.Sprintf("set -e; ip link set eth0 up; ip addr add %s/24 dev eth0; ip addr add %s/64 dev eth0 nodad; ip route add default via %s; ip route add default via %s",
				vm.v4, vm.v6, a.n.v4(1), a.n.v6(1)))
			guest.serve(22)
			other.serve(80)
			a.awaitRules(vm, "-vm {")
			other.awaitPath(vm.addrs(), 22)
			eventually(t, "learning", func() error { return a.sees("shop/other shop/vm TCP/22") })
			session := other.keepOpen(vm.addrs(), 22)
			a.kill()
			a = a.n.spawn(filepath.Join(a.n.dir, "bulkheadd.yaml"))
			a.awaitRules(vm, "-vm {")
			a.knows("other-1")
			a.knows("web-1")
			a.isolate("vm", "ingress: [{}]")
			session()
			a.isolate("vm", ingressFrom("web", 22), egressTo("other", 80))
			web.awaitPath(vm.addrs(), 22)
			guest.wantPath(other.addrs(), 80, true)
			other.wantPath(vm.addrs(), 22, false)
			a.wantAlert(alert.DeniedBy, "at the guest", func(x alert.Alert) bool { return x.Client.Service == "shop/other" })
			web.serve(80)
			a.wantRevocation(vm, guest, other, web, 22)
		})
	}
}

// TestGuestKeepsItsTable: the rules and records of a guest stay when the interface that it uses leaves the pod.
func TestGuestKeepsItsTable(t *testing.T) {
	t.Parallel()
	a, b := dualStackNodes(t, "")
	vm := a.dualStackPod("vm-1", b)
	guest := vm.nested("guest")
	vm.sh("set -e; ip link del inner; ip addr flush dev eth0")
	a.awaitRules(vm, "-vm {")
	table := func() string {
		return regexp.MustCompile(`table .*-vm \{.* handle \d+`).FindString(a.n.in(a.n.name, "nft", "--handle", "list", "ruleset"))
	}
	before := table()
	vm.sh("ip link set eth0 netns " + guest.nsName)
	guest.sh(fmt.Sprintf("set -e; ip link set eth0 up; ip addr add %s/24 dev eth0; ip route add default via %s", vm.v4, a.n.v4(1)))
	guest.serve(22)
	b.dualStackPod("web-1", a).awaitPath([]netip.Addr{vm.v4}, 22)
	a.isolate("vm")
	if after := table(); after != before || before == "" {
		t.Errorf("the guest has %q, and had %q", after, before)
	}
}

// TestLegacyRedirect: the creation of an iptables-legacy table raises no event, and must not wait for the sweep.
func TestLegacyRedirect(t *testing.T) {
	t.Parallel()
	a, b := dualStackNodes(t, "")
	meshed, web, other := a.dualStackPod("api-1", b), b.dualStackPod("web-1", a), b.dualStackPod("other-1", a)
	meshed.serve(4143)
	a.isolate("api", ingressFrom("web", 8080))
	meshed.sh("set -e; for t in iptables ip6tables; do for p in tcp udp; do $t-legacy -w -t nat -A PREROUTING -p $p -j REDIRECT --to-ports 4143; done; done")
	web.awaitPath(meshed.addrs(), 8080)
	other.wantPath(meshed.addrs(), 8080, false)
	a.wantAlert(alert.DeniedBy, "of the other pod", func(x alert.Alert) bool { return x.Client.Service == "shop/other" && x.Port == 8080 })
	if denied := a.alertsOf(alert.DeniedBy); len(denied) != 1 {
		t.Errorf("the allowed client was reported: %+v", denied)
	}
}

// TestNodeSources: probes that the node sends from a configured address count as the node's.
func TestNodeSources(t *testing.T) {
	t.Parallel()
	a, b := dualStackNodes(t, "nodeSources: [203.0.113.127, '2001:db8::127']")
	web, other := a.dualStackPod("web-1", b), b.dualStackPod("other-1", a)
	web.serve(8080)
	other.awaitPath(web.addrs(), 8080)
	a.n.asPod().sh(`nft 'table inet mesh { chain post { type nat hook postrouting priority 100
		meta skuid 0 th dport 8080 snat ip to 203.0.113.127; meta skuid 0 th dport 8080 snat ip6 to 2001:db8::127; }; }'`)
	a.isolate("web")
	a.n.asPod().wantPath(web.addrs(), 8080, true)
	other.wantPath(web.addrs(), 8080, false)
}
