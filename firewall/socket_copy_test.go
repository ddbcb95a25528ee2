package firewall

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestHold restarts the Namespace while root in the container keeps trying to delete the rules. A copy of the socket
// stays open, so the tables never lose their owner.
func TestHold(t *testing.T) {
	node := newTestNode(t)
	w := node.workload(t)
	sides := both(egress(), ingress())
	w.apply(t, policy.Enforce, sides)

	stop, stopped := make(chan struct{}), make(chan int)
	go func() {
		tries := 0
		for {
			select {
			case <-stop:
				stopped <- tries
				return
			default:
			}
			tries++
			_, _ = commandIn(w.path, "nft", "flush", "ruleset")
			_, _ = commandIn(w.path, "nft", "delete", "table", "inet", TableName)
			_, _ = commandIn(w.path, "nft", "insert", "rule", "inet", TableName, "output", "accept")
		}
	}()
	for range 5 {
		held, err := w.ns.Hold()
		if err != nil {
			t.Fatal(err)
		}
		if err := w.ns.Close(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond) // no daemon
		w.ns = testOpen(t, Config{NetNS: w.path, Node: node.path, Interfaces: []Interface{w.ifc}, Socket: held})
		if err := held.Close(); err != nil {
			t.Fatal(err)
		}
		if n := w.apply(t, policy.Enforce, sides); n != 0 {
			t.Errorf("%d changes after a restart without any: another process changed the rules", n)
		}
		if err := w.ns.Check(); err != nil {
			t.Error(err)
		}
	}
	close(stop)
	t.Logf("%d tries", 3*<-stopped)
	// The new Namespace can still change the rules.
	if n := w.apply(t, policy.Learn, policy.Sides{}); n == 0 {
		t.Error("no change where there is one")
	}
}

// TestHeldSocketOfOtherNamespace checks that a held socket is ignored if it belongs to another namespace.
func TestHeldSocketOfOtherNamespace(t *testing.T) {
	node := newTestNode(t)
	a, b := node.workload(t), node.workload(t)
	a.apply(t, policy.Learn, policy.Sides{})
	held, err := a.ns.Hold()
	if err != nil {
		t.Fatal(err)
	}
	defer held.Close()
	b.ns = testOpen(t, Config{NetNS: b.path, Node: node.path, Interfaces: []Interface{b.ifc}, Socket: held})
	b.apply(t, policy.Learn, policy.Sides{})
	if _, err := commandIn(b.path, "nft", "list", "table", "inet", TableName); err != nil {
		t.Error("b has no rules: the socket of a was taken for it")
	}
	if err := a.ns.Check(); err != nil {
		t.Error(err)
	}
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	if ns, err := Open(Config{NetNS: b.path, Node: node.path, Socket: null}); err == nil {
		_ = ns.Close()
		t.Error("a file that is no socket was taken up")
	}
}

// A process that polls the held socket would be woken by every reply to the daemon.
func TestHeldSocketIsNotPolled(t *testing.T) {
	t.Parallel()
	w := newTestNode(t).workload(t)
	held, err := w.open(t).Hold()
	if err != nil {
		t.Fatal(err)
	}
	defer held.Close()
	if err := held.SetDeadline(time.Now()); !errors.Is(err, os.ErrNoDeadline) {
		t.Errorf("SetDeadline: %v, want the error of a file that is not polled", err)
	}
	w.apply(t, policy.Enforce, egress()) // reads the socket until it is empty
}
