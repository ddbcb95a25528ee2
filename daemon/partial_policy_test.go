package daemon

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

func (p *pod) reachesBoth(to *pod) error {
	return errors.Join(p.reaches(to.v4, 8080), p.reaches(to.v6, 8080))
}

func (p *pod) isDeniedBoth(to *pod) error {
	return errors.Join(p.isDenied(to.v4, 8080), p.isDenied(to.v6, 8080))
}

// awaitError waits until the error of a workload contains a text.
func (p *process) awaitError(of *pod, text string) {
	p.n.t.Helper()
	eventually(p.n.t, "error "+text, func() error {
		w, err := p.workload(of.id)
		if err == nil && !strings.Contains(w.Error, text) {
			err = fmt.Errorf("the error is %q", w.Error)
		}
		return err
	})
}

// Past maxEntries, new peers are allowed. Past the headroom, a restart keeps all peers and removals still apply.
func TestPeersPastMaxEntries(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	cart, old, added, bad := n.pod("cart-1"), n.pod("web-1"), n.pod("web-2"), n.pod("bad-1")
	d.add(cart, old, bad)
	cart.serve(8080)
	d.apply("enforce", fixture.Allowing("cart", "web"))
	w, err := d.workload(cart.id)
	n.must(err)

	d.stop()
	d = n.start(fmt.Sprint("maxEntries: ", w.Entries), "metrics: 127.0.0.1:10270")
	d.add(added)
	n.must(added.reachesBoth(cart))
	want := fmt.Sprintf(`bulkhead_limit_fill_ratio{limit="entries"} %v`, float64(w.Entries+2)/float64(w.Entries))
	if _, body, err := fixture.Get(n.browser(), "http://127.0.0.1:10270/metrics"); !strings.Contains(body, want) {
		t.Errorf("the metrics lack %s: %v", want, err)
	}

	d.stop()
	d = n.start("maxEntries: 1")
	d.awaitError(cart, "maxEntries")
	n.must(errors.Join(old.reachesBoth(cart), added.reachesBoth(cart), bad.isDeniedBoth(cart)))
	d.cni(added.request("DEL"))
	eventually(t, "the removed peer is denied", func() error { return added.isDeniedBoth(cart) })
	n.must(old.reachesBoth(cart))
}

// A running pod is isolated only after the first list of pods, also if the daemon restarts in between.
func TestIsolationWaitsForPodList(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	cart, fresh, friend, bad := n.pod("cart-1"), n.pod("cart-2"), n.pod("friend-1"), n.pod("bad-1")
	d.add(cart)
	cart.serve(8080)
	fresh.serve(8080)
	server, key := n.serveAPI()
	server.Apply(t, onlyFriends)
	server.Apply(t, fmt.Sprintf(`apiVersion: v1
kind: Pod
metadata: {name: friend-1, namespace: shop, uid: friend, labels: {app: friend}}
spec: {nodeName: other}
status: {phase: Running, podIPs: [{ip: "%s"}, {ip: "%s"}]}`, friend.v4, friend.v6))
	server.Refuse("Pod", http.StatusForbidden)
	for range 2 {
		d.stop()
		d = n.start(key, "defaultMode: enforce")
		d.awaitError(cart, "isolation is deferred")
		n.must(friend.reachesBoth(cart))
	}
	d.add(fresh)
	n.must(bad.isDeniedBoth(fresh))

	server.Refuse("Pod", 0)
	eventually(t, "the pod is isolated", func() error { return bad.isDeniedBoth(cart) })
	n.must(friend.reachesBoth(cart))
}

// Before Linux 6.9, only the standby copy of a pod's rules outlives a daemon without a holder. The pod stays isolated
// while the next daemon waits for the list of pods.
func TestIsolationOutlivesOwnedTable(t *testing.T) {
	t.Setenv(nft.SimulationVariable, "persist")
	n := newNode(t)
	cart, bad := n.pod("cart-1"), n.pod("bad-1")
	cart.serve(8080)
	n.must(bad.reachesBoth(cart))
	server, key := n.serveAPI()
	server.Apply(t, onlyFriends)
	server.Refuse("Pod", http.StatusForbidden)
	d := n.start(key, "defaultMode: enforce")
	d.add(cart)
	d.stop()
	n.start(key, "defaultMode: enforce")
	n.must(bad.isDeniedBoth(cart))
}
