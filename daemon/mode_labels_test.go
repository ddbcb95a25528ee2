package daemon

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// A Deployment has an exception. Neither another Deployment nor a bare pod gets it by copying the label.
func TestLabelDoesNotRelaxMode(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	server, key := n.serveAPI()
	server.Apply(t, onlyFriends)
	d := n.start(key, "defaultMode: enforce", "onDeny: Reject", `containerd: ""`, `podman: ""`)
	start := func(name, owner string) *pod {
		p := n.pod(name)
		object := p.object("cart")
		if owner != "" {
			object = strings.Replace(object, "labels:", fmt.Sprintf("ownerReferences: [{kind: ReplicaSet, name: %s, controller: true}], labels:", owner), 1)
		}
		server.Apply(t, object)
		d.cni(p.kubelet())
		p.serve(8080)
		return p
	}
	cart, earlier := start("cart-1", "cart"), start("earlier-1", "earlier")
	d.mode("shop/cart", "alert")
	n.must(earlier.reaches(cart.v4, 8080))
	for _, p := range []*pod{earlier, start("later-1", "later"), start("bare-1", "")} {
		if cart.reaches(p.v4, 8080) == nil {
			t.Errorf("%s does not enforce", p.name)
		}
	}
}

// A container starts while Podman does not respond, as after a reboot.
func TestUnidentifiedContainer(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	podman, socket := n.engine("podman")
	podman.SetBusy(true)
	config := []string{socket, "onDeny: Reject", `containerd: ""`}
	d := n.start(config...)
	cart, web, late := n.pod("cart-1"), n.pod("web-1"), n.pod("late-1")
	d.add(cart)
	d.add(web)
	web.serve(8080)
	d.apply("enforce", api.File{Name: "cart.yaml", Data: onlyFriends})
	req := late.request("ADD")
	req.Labels = nil
	d.cni(req)
	wantIsolated := func(when string) {
		t.Helper()
		if late.reaches(web.v4, 8080) == nil {
			t.Errorf("%s: a container without labels connects", when)
		}
	}
	wantIsolated("at its start")
	d.mode("shop/cart", "learn")
	n.must(late.reaches(web.v4, 8080)) // nothing enforces
	d.mode("shop/cart", "enforce")
	d.kill()
	d = n.start(config...)
	wantIsolated("after a restart of the daemon")

	podman.SetBusy(false)
	eventually(t, "the isolation ends", func() error { return late.reaches(web.v4, 8080) })
	if w, err := d.workload(late.id); err != nil || w.Labels["app"] != "runtime" {
		t.Errorf("%+v, %v", w, err)
	}
}
