package daemon

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// TestOtherEngine verifies that the status, the emergency switch and explain name an engine that runs only on another node.
func TestOtherEngine(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	server := l.serveClusterAPI()
	friend, bad, cart := l.nodes[0].routed("friend-1"), l.nodes[0].routed("bad-1"), l.nodes[1].routed("cart-1")
	server.Apply(t, strings.Join([]string{onlyFriends, friend.runningObject(2020), bad.runningObject(2020), cart.runningObject(2020)}, "\n---\n"))
	a, b := l.start(0), l.start(1)
	a.cni(friend.sandbox())
	a.cni(bad.sandbox())
	b.cni(cart.sandbox())
	a.awaitReport(cart)
	warned := func() bool {
		r := a.do(api.ApplyRequest{Mode: "learn", Services: []string{"*"}, Wait: "8s"})
		return slices.ContainsFunc(r.Warnings, func(w string) bool { return strings.Contains(w, "may still be blocked: kube-router") })
	}
	denying := func(client *pod) []api.OtherEngine {
		x, err := a.client.Explain(ctx, api.ExplainRequest{Client: "shop/" + client.name, Server: "shop/cart", Protocol: "TCP", Port: 8080})
		cart.n.must(err)
		const note = "do not affect it; this connection is denied by NetworkPolicy shop/"
		if notes := strings.Join(x.Notes, "\n"); strings.Contains(notes, note) != (len(x.OtherEngines) > 0) {
			t.Errorf("engines %v, notes %q", x.OtherEngines, notes)
		}
		return x.OtherEngines
	}
	if warned() || len(denying(bad)) > 0 {
		t.Error("an engine is reported although there is none")
	}

	cart.n.in(cart.n.name, "nft", "add table ip filter; add chain ip filter KUBE-POD-FW-CART")
	if !warned() {
		t.Error("the emergency switch does not warn")
	}
	if list := denying(bad); len(list) != 1 || len(denying(friend)) > 0 {
		t.Errorf("engines that deny bad: %v, friend: %v", list, denying(friend))
	}
	if s, err := b.client.Status(ctx); err != nil || len(s.OtherEngines) != 1 || s.OtherEngines[0].Policies != 1 {
		t.Errorf("status: %+v, %v", s.OtherEngines, err)
	}
}

// TestCiliumRouterAddress verifies that the status names Cilium's setting until the Node object lists the address.
func TestCiliumRouterAddress(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.in(n.name, "ip", "link", "add", "cilium_host", "type", "veth", "peer", "name", "cilium_net")
	n.addr("cilium_host", "10.77.0.137/32")
	server, key := n.serveAPI()
	d := n.start(key, `containerd: ""`, `podman: ""`)

	for _, annotation := range []string{"", "network.cilium.io/ipv4-cilium-host: 10.77.0.137"} {
		server.Apply(t, fmt.Sprintf("apiVersion: v1\nkind: Node\nmetadata: {name: %s, annotations: {%s}}", n.name, annotation))
		eventually(t, "a warning only without the annotation", func() error {
			s, err := d.client.Status(ctx)
			if warned := strings.Contains(fmt.Sprint(s.Warnings), "annotateK8sNode"); warned != (annotation == "") {
				return fmt.Errorf("with the annotation %q, got %q", annotation, s.Warnings)
			}
			return err
		})
	}
}
