package daemon

import (
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/bulkhead-firewall/bulkhead/api"
)

const onlyQ3 = `
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: servers, namespace: shop}
spec:
  podSelector: {matchLabels: {app: server}}
  ingress: [{from: [{podSelector: {matchLabels: {app: q3}}}]}]
`

// TestIsolatedNetworks: two networks that do not know of each other use the same addresses. A policy that allows a
// pod of one lets nobody of the other in.
//
//	br0 (red)   q1 10.88.0.2   s1
//	br1 (blue)  q3 10.88.0.2   s3
func TestIsolatedNetworks(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	blue := &netlink.Bridge{LinkAttrs: netlink.NewLinkAttrs()}
	blue.Name = "br1"
	n.must(n.nl.LinkAdd(blue))
	n.up("br1")
	d := n.start("defaultMode: enforce")
	d.apply("", api.File{Name: "q3.yaml", Data: onlyQ3})
	attach := func(p *pod, app, network string) {
		t.Helper()
		r := p.request("ADD")
		r.Network, r.Labels = network, map[string]string{"app": app}
		r.Interfaces[0].Gateways = nil
		n.must(d.client.CNI(ctx, r))
	}
	q1, s1, q3, s3 := n.pod("q1"), n.pod("s1"), n.pod("q3"), n.pod("s3")
	for _, p := range []*pod{q3, s3} {
		l, err := n.nl.LinkByName(p.host)
		n.must(err)
		n.must(n.nl.LinkSetMaster(l, blue))
	}
	h := q3.handle()
	defer h.Close()
	l, err := h.LinkByName("eth0")
	n.must(err)
	for _, a := range []string{q3.v4.String() + "/24", q3.v6.String() + "/64"} {
		old, err := netlink.ParseAddr(a)
		n.must(err)
		n.must(h.AddrDel(l, old))
	}
	q3.v4, q3.v6 = q1.v4, q1.v6
	addrIn(t, h, "eth0", q3.v4.String()+"/24")
	addrIn(t, h, "eth0", q3.v6.String()+"/64")
	s1.serve(80)
	s3.serve(80)
	attach(s1, "server", "red")
	attach(s3, "server", "blue")
	attach(q1, "q1", "red")
	attach(q3, "q3", "blue")
	if err := q3.reaches(s3.v4, 80); err != nil {
		t.Errorf("q3, whom policy allows: %v", err)
	}
	if err := q1.reaches(s1.v4, 80); err == nil {
		t.Error("q1 came in with the address of q3")
	}
	if err := q3.reaches(s3.v6, 80); err != nil {
		t.Errorf("q3 over IPv6: %v", err)
	}
	if err := q1.reaches(s1.v6, 80); err == nil {
		t.Error("q1 came in with the IPv6 address of q3")
	}
}
