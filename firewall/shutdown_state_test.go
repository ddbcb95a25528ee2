package firewall

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestShutdownState checks that the next daemon skips the rules that cannot have changed, and detects all other
// changes.
func TestShutdownState(t *testing.T) {
	const asBefore, other = 80, 81 // the port that is allowed after the restart
	for _, c := range []struct {
		name      string
		port      uint16
		kept      bool // a holder keeps the socket open
		untouched bool
		meanwhile func(t *testing.T, w *testWorkload)
		changes   bool
		drift     bool // the first sweep finds drift
	}{
		{name: "nothing happened", port: asBefore, kept: true, untouched: true},
		{name: "nothing happened, no holder", port: asBefore, untouched: true},
		{name: "another policy", port: other, kept: true, untouched: true, changes: true},
		{name: "another process wrote on the node", port: asBefore, kept: true, meanwhile: emptyGuard, changes: true},
		{name: "another process writes on the node while it starts", port: asBefore, kept: true, untouched: true, meanwhile: emptyGuard, drift: true},
		{name: "another interface of the name", port: asBefore, kept: true, untouched: true, meanwhile: deleteBaseChain, changes: true},
		{name: "rules that had no owner", port: asBefore, untouched: true, changes: true, meanwhile: func(t *testing.T, w *testWorkload) {
			kerneltest.Run(t, "ip", "netns", "exec", filepath.Base(w.path), "nft", "flush chain inet "+TableName+" input")
		}},
	} {
		shutdownState := func(t *testing.T, shared bool) {
			node := newTestNode(t)
			w, peer := node.workload(t), node.workload(t)
			want := func(port uint16) *Ruleset {
				e := testEntry(peer.v4.String(), identity.TCP, port, port)
				return Compile(w.spec(policy.Enforce, both(egress(e), ingress(e))))
			}
			w.open(t)
			if w.ns.Left() != "" {
				t.Error("Left returns a digest before any rules were applied")
			}
			if _, err := w.ns.Apply(want(asBefore)); err != nil {
				t.Fatal(err)
			}
			cfg := Config{NetNS: w.path, Node: node.path, Interfaces: []Interface{w.ifc}, Want: want(c.port), Left: w.ns.Left(), Untouched: c.untouched}
			if c.kept {
				held, err := w.ns.Hold()
				if err != nil {
					t.Fatal(err)
				}
				defer held.Close()
				cfg.Socket = held
			}
			if err := w.ns.Close(); err != nil {
				t.Fatal(err)
			}
			if shared {
				cfg.Guards = node.guards(t)
			}
			if c.meanwhile != nil {
				c.meanwhile(t, w)
			}
			w.ns = testOpen(t, cfg)
			n, err := w.ns.Apply(cfg.Want)
			if err != nil || (n > 0) != c.changes {
				t.Errorf("%d changes, %v", n, err)
			}
			var drift *Drift
			if err := w.ns.Sweep(); errors.As(err, &drift) != c.drift || err != nil && !c.drift {
				t.Errorf("the first sweep: %v", err)
			}
			if _, err := w.ns.Apply(cfg.Want); err != nil {
				t.Error(err)
			}
			if err := w.ns.Check(); err != nil {
				t.Error(err)
			}
		}
		t.Run(c.name, func(t *testing.T) { shutdownState(t, false) })
		t.Run(c.name+", one owner on the node", func(t *testing.T) { shutdownState(t, true) })
	}
}

func emptyGuard(t *testing.T, w *testWorkload) {
	kerneltest.Run(t, "ip", "netns", "exec", filepath.Base(w.node.path), "nft", "flush chain netdev "+GuardPrefix+w.ifc.Host+" sender")
}

// deleteBaseChain deletes the guard's base chain, as older kernels do when its interface is deleted.
func deleteBaseChain(t *testing.T, w *testWorkload) {
	emptyGuard(t, w)
	kerneltest.Run(t, "ip", "netns", "exec", filepath.Base(w.node.path), "nft", "delete chain netdev "+GuardPrefix+w.ifc.Host+" sender")
}

// A restored backup has the digest of rules that a later daemon has replaced.
func TestShutdownStateOfAnEarlierDaemon(t *testing.T) {
	node := newTestNode(t)
	w, peer := node.workload(t), node.workload(t)
	backedUp := ingress(allows(peer)...)
	w.apply(t, policy.Enforce, backedUp)
	left := w.ns.Left()
	w.apply(t, policy.Enforce, ingress())
	held, err := w.ns.Hold()
	if err = errors.Join(err, w.ns.Close()); err != nil {
		t.Fatal(err)
	}
	defer held.Close()

	want := Compile(w.spec(policy.Enforce, backedUp))
	w.ns = testOpen(t, Config{NetNS: w.path, Node: node.path, Interfaces: []Interface{w.ifc}, Socket: held, Want: want, Left: left})
	if n, err := w.ns.Apply(want); n == 0 || err != nil {
		t.Errorf("%d changes, %v", n, err)
	}
	if err := w.ns.Check(); err != nil {
		t.Error(err)
	}
}
