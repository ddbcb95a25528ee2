package daemon

import (
	"bufio"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
)

// dualStackNodes starts two nodes whose pods reach each other over IPv4 and IPv6.
func dualStackNodes(t *testing.T, config string) (a, b *process) {
	t.Helper()
	l := newClusterLab(t, 2)
	l.lines = config
	for i, n := range l.nodes {
		n.asPod().sh(fmt.Sprintf("set -e; sysctl -qw net.ipv6.conf.all.forwarding=1; ip addr add fd00:99::%d/64 dev lan0 nodad; ip route add %s/64 via fd00:99::%d;"+
			"ip link set br0 address 02:00:00:00:88:01; ip addr add fe80::1/64 dev br0 nodad; ip addr add fe80::%[1]d/64 dev lan0 nodad",
			1+i, l.nodes[1-i].v6(0), 2-i))
	}
	return l.start(0), l.start(1)
}

// asPod returns the node's own namespace, to run commands and to connect from it.
func (n *node) asPod() *pod { return &pod{n: n, name: "node", ns: n.ns, nsName: n.name} }

// dualStackPod adds a pod with default routes, and waits until another node knows it.
func (p *process) dualStackPod(name string, other *process) *pod {
	p.n.t.Helper()
	x := p.n.routed(name)
	x.sh("sysctl -qw net.ipv6.conf.default.accept_dad=0 && ip route add default via " + p.n.v6(1).String())
	p.add(x)
	other.knows(name)
	return x
}

// nested creates a namespace whose eth0 is connected to the pod's interface "inner".
func (p *pod) nested(name string) *pod {
	x := &pod{n: p.n, name: name, nsName: p.nsName + "-" + name}
	x.ns = p.n.namespace(x.nsName)
	// Package net probes for IPv6 once per process, on the loopback interface of the first listener.
	x.sh("ip link set lo up && sysctl -qw net.ipv6.conf.default.accept_dad=0")
	p.sh("ip link add inner up type veth peer name eth0 netns " + x.nsName)
	return x
}

func (p *pod) addrs() []netip.Addr { return []netip.Addr{p.v4, p.v6} }

// awaitRules waits until the rules of a pod or of its guard contain a text.
func (p *process) awaitRules(x *pod, text string) {
	p.n.t.Helper()
	eventually(p.n.t, "the rules of "+x.name, func() error {
		rules, err := p.client.Rules(ctx, "shop/"+x.name, true)
		if err == nil && !strings.Contains(rules, text) {
			err = fmt.Errorf("no %q", text)
		}
		return err
	})
}

// awaitPath waits until addresses answer over TCP, which takes neighbour discovery, and then checks UDP.
func (p *pod) awaitPath(to []netip.Addr, port int) {
	p.n.t.Helper()
	for _, a := range to {
		eventually(p.n.t, fmt.Sprint(p.name, " reaches ", a), func() error { return p.reaches(a, port) })
	}
	p.wantPath(to, port, true)
}

// wantPath checks TCP and UDP to each address.
func (p *pod) wantPath(to []netip.Addr, port int, want bool) {
	p.n.t.Helper()
	deadline := silence
	if want {
		deadline = soon
	}
	tcp, udp := make([]error, len(to)), make([]error, len(to))
	var probes sync.WaitGroup
	for i, a := range to {
		probes.Go(func() { tcp[i] = p.reaches(a, port) })
		probes.Go(func() { udp[i] = p.verifies(a, port, deadline()) })
	}
	probes.Wait()
	for i, a := range to {
		if (tcp[i] == nil) != want || (udp[i] == nil) != want {
			p.n.t.Fatalf("%s to %s port %d: TCP error %v, UDP error %v; want success = %v", p.name, a, port, tcp[i], udp[i], want)
		}
	}
}

func (p *pod) dialEach(to []netip.Addr, port int) (open []net.Conn) {
	p.n.t.Helper()
	for _, a := range to {
		c, err := p.dial(a, port)
		p.n.must(err)
		p.n.t.Cleanup(func() { c.Close() })
		p.n.must(echoByte(c, soon()))
		open = append(open, c)
	}
	return open
}

// echoByte sends a byte and reads until the server has returned it.
func echoByte(c net.Conn, deadline time.Time) error {
	if err := c.SetDeadline(deadline); err != nil {
		return err
	}
	if _, err := c.Write([]byte{'!'}); err != nil {
		return err
	}
	_, err := bufio.NewReader(c).ReadBytes('!')
	return err
}

// keepOpen connects to each address, and returns a check that the connections still work.
func (p *pod) keepOpen(to []netip.Addr, port int) (check func()) {
	p.n.t.Helper()
	open := p.dialEach(to, port)
	return func() {
		p.n.t.Helper()
		for _, c := range open {
			p.n.must(echoByte(c, soon()))
		}
	}
}

// isolate enforces a policy for both directions of an application.
func (p *process) isolate(app string, fields ...string) {
	p.n.t.Helper()
	p.apply("", api.File{Name: app + ".yaml", Data: fmt.Sprintf("apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: %s, namespace: shop}\n"+
		"spec:\n  podSelector: {matchLabels: {app: %[1]s}}\n  policyTypes: [Ingress, Egress]\n  %s\n", app, strings.Join(fields, "\n  "))})
	p.mode("shop/"+app, "enforce")
}

func egressTo(app string, port int) string {
	return fmt.Sprintf("egress: [{to: [{podSelector: {matchLabels: {app: %s}}}], ports: [{port: %d}, {port: %[2]d, protocol: UDP}]}]", app, port)
}

func ingressFrom(app string, port int) string {
	return strings.Replace(egressTo(app, port), "egress: [{to", "ingress: [{from", 1)
}

// wantRevocation checks that an open connection into a pod with unrestricted egress stops, and is reported, when
// its client is no longer allowed. Other clients' connections and those that inner opened stay open. The revoked
// client must serve port 80.
func (p *process) wantRevocation(server, inner, kept, revoked *pod, port int) {
	p.n.t.Helper()
	app := func(x *pod) string { return strings.TrimSuffix(x.name, "-1") }
	admit := func(rules string) {
		p.apply("", api.File{Name: app(server) + ".yaml", Data: fmt.Sprintf("apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\n"+
			"metadata: {name: %s, namespace: shop}\nspec:\n  podSelector: {matchLabels: {app: %[1]s}}\n  policyTypes: [Ingress]\n  %s\n", app(server), rules)})
	}
	admit("ingress: [{}]")
	incoming, outgoing := kept.keepOpen(server.addrs(), port), inner.keepOpen(revoked.addrs(), 80)
	open := revoked.dialEach(server.addrs(), port)
	admit(ingressFrom(app(kept), port))
	incoming()
	outgoing()
	for _, c := range open {
		if echoByte(c, silence()) == nil {
			p.n.t.Errorf("the revoked connection to %s continues", c.RemoteAddr())
		}
	}
	p.wantAlert(alert.DeniedBy, "of the revoked connection", func(x alert.Alert) bool {
		return x.Client.Service == "shop/"+app(revoked) && int(x.Port) == port
	})
}
