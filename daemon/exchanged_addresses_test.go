package daemon

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

const (
	cartService = `{apiVersion: v1, kind: Service, metadata: {name: cart, namespace: shop},
  spec: {clusterIP: 10.96.0.7, selector: {app: cart}, ports: [{port: 80, targetPort: 8080}]}}`
	webCallsCart = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: web, namespace: shop},
  spec: {podSelector: {matchLabels: {app: web}}, policyTypes: [Egress], egress: [{to: [{podSelector: {matchLabels: {app: cart}}}]}]}}`
)

// runningObject returns the object of a pod that started in the given year.
func (p *pod) runningObject(year int) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: shop, uid: %[1]s, labels: {app: %s}},
  spec: {nodeName: %s}, status: {phase: Running, podIP: %s, startTime: "%d-01-01T00:00:00Z"}}`,
		p.name, strings.TrimSuffix(p.name, "-1"), p.n.name, p.v4, year)
}

// sandbox returns the ADD of a pod whose UID is its name.
func (p *pod) sandbox() api.CNIRequest {
	r := p.kubelet()
	r.Args["K8S_POD_UID"] = p.name
	return r
}

// serveClusterAPI starts an API server on the network between the nodes, and makes their daemons follow it.
func (l *clusterLab) serveClusterAPI() *livetest.Server {
	lan := (&pod{n: l.nodes[0], ns: l.lan}).handle()
	defer lan.Close()
	addrIn(l.t, lan, "br0", "10.99.0.50/24")
	var listener net.Listener
	l.nodes[0].must(in(l.lan, func() (err error) {
		listener, err = net.Listen("tcp", "10.99.0.50:6443")
		return err
	}))
	server := &livetest.Server{}
	l.lines += fmt.Sprintf("kubernetes: {kubeconfig: %s}\n", livetest.Kubeconfig(l.t, server.Start(l.t, listener)))
	for i, n := range l.nodes {
		server.Apply(l.t, fmt.Sprintf("{apiVersion: v1, kind: Node, metadata: {name: %s}, status: {addresses: [{type: InternalIP, address: %s}]}}",
			n.name, l.addr(i)))
	}
	return server
}

// TestPodsExchangeAddresses restarts all daemons and gives two pods each other's address, as a restart of their node does.
// The Pod objects follow later, and the Service proxy last. Meanwhile a client reaches only the pod that it may call,
// and the misdirected connections leave neither an edge nor an alert.
func TestPodsExchangeAddresses(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	l.lines = "defaultMode: enforce\n"
	server := l.serveClusterAPI()
	first, second := l.nodes[0], l.nodes[1]
	web, cart, admin := first.routed("web-1"), second.routed("cart-1"), second.routed("admin-1")
	server.Apply(t, strings.Join([]string{cartService, webCallsCart, web.runningObject(2020), cart.runningObject(2021), admin.runningObject(2022)}, "\n---\n"))
	a, b := l.start(0), l.start(1)
	a.cni(web.sandbox())
	b.cni(cart.sandbox())
	b.cni(admin.sandbox())
	a.awaitReport(cart)
	cart.serve(8080)
	vip := mustAddr("10.96.0.7")
	first.nat("ip", vip.String(), 80, cart.v4.String(), 8080)
	eventually(t, "the call through the Service", func() error { return web.reaches(vip, 80) })
	eventually(t, "its edge", func() error { return a.sees("shop/web shop/cart TCP/8080") })

	a.stop()
	b.stop()
	cart, admin = cart.recreatedAt(admin), admin.recreatedAt(cart)
	a, b = l.start(0), l.start(1)
	b.cni(admin.sandbox())
	b.cni(cart.sandbox())
	check := func(when string) {
		a.cni(web.request("CHECK")) // it waits for pending changes of the rules
		if err := web.reaches(cart.v4, 8080); err != nil {
			t.Errorf("%s: the allowed pod: %v", when, err)
		}
		if web.knock(vip, 80) == nil {
			t.Errorf("%s: the Service leads to a denied pod", when)
		}
	}
	a.awaitReport(cart) // it started last
	check("with outdated Pod objects")
	server.Apply(t, cart.runningObject(2021)+"\n---\n"+admin.runningObject(2022))
	eventually(t, "the new Pod objects", func() error {
		w, err := a.workload("pod:shop/cart-1")
		if err == nil && !slices.Contains(w.Addrs, cart.v4.String()) {
			err = fmt.Errorf("it has %v", w.Addrs)
		}
		return err
	})
	check("with outdated endpoints")
	eventually(t, "the flow of a dropped connection", func() error {
		flows, err := a.client.Flows(ctx, api.FlowQuery{Verdict: "deny"})
		if err == nil && !slices.ContainsFunc(flows, func(f api.Flow) bool { return f.ServerIP == admin.v4.String() }) {
			err = fmt.Errorf("%+v", flows)
		}
		return err
	})
	if e, learned := a.edges()["shop/web shop/admin TCP/8080"]; learned {
		t.Errorf("edge %+v", e)
	}
	for _, x := range a.alertsOf(alert.DeniedBy) {
		if text := marshal(t, x); strings.Contains(text, "shop/admin") && strings.Contains(text, admin.v4.String()) {
			t.Errorf("alert %s", text)
		}
	}
	first.in(first.name, "nft", "flush table ip nat")
	first.nat("ip", vip.String(), 80, cart.v4.String(), 8080)
	first.must(web.reaches(vip, 80))
}

// recreatedAt unplugs a pod and gives it a new sandbox, with the addresses of another pod and a server on port 8080.
func (p *pod) recreatedAt(other *pod) *pod {
	link, err := p.n.nl.LinkByName(p.host)
	p.n.must(err)
	p.n.must(p.n.nl.LinkDel(link))
	p.n.in(p.n.name, "ip", "netns", "del", p.nsName)
	p.n.in(p.n.name, "ip", "neigh", "flush", "dev", "br0")
	next := p.n.podAt(p.name, other.v4, other.v6)
	h := next.handle()
	defer h.Close()
	p.n.must(h.RouteAdd(&netlink.Route{Gw: p.n.v4(1).AsSlice()}))
	next.serve(8080)
	return next
}

// awaitReport waits until the daemon has the report of a pod's node, and attributes the pod's address to it.
func (p *process) awaitReport(of *pod) {
	eventually(p.n.t, "the report of "+of.name, func() error {
		x, err := p.client.Explain(ctx, api.ExplainRequest{Client: of.v4.String(), Server: "world", Protocol: "TCP", Port: 80})
		if err == nil && (x.Egress.Workload != "shop/"+of.name || x.Unconfirmed) {
			err = fmt.Errorf("%+v", x)
		}
		return err
	})
}
