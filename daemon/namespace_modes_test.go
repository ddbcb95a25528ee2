package daemon

import (
	"errors"
	"testing"
)

// TestNamespaceModes verifies with real packets that the modes of a Namespace apply, also without the API server.
func TestNamespaceModes(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	server, key := n.serveAPI()
	config := []string{key, "defaultMode: alert", "onDeny: Reject", `containerd: ""`, `podman: ""`}
	d, cart, bad := n.start(config...), n.pod("cart-1"), n.pod("bad-1")
	server.Apply(t, onlyFriends+"\n---\n"+cart.object("cart")+"\n---\n"+bad.object("bad"))
	d.cni(cart.kubelet())
	d.cni(bad.kubelet())
	cart.serve(8080)
	passes := func() error { return bad.reaches(cart.v4, 8080) }
	denied := func() error {
		if passes() == nil {
			return errors.New("the connection passes")
		}
		return nil
	}
	n.must(passes())

	const shop = "apiVersion: v1\nkind: Namespace\nmetadata:\n  name: shop\n  labels: {bulkhead.dev/mode: enforce}"
	server.Apply(t, shop)
	eventually(t, "the label", denied)
	server.Apply(t, shop+"\n  annotations: {mode.bulkhead.dev/cart: alert}")
	eventually(t, "the exception", passes)
	server.Apply(t, shop)
	eventually(t, "the end of the exception", denied)

	server.Stop()
	d.stop()
	n.start(config...)
	n.must(denied())
}
