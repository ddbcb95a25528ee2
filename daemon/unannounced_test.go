package daemon

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// in runs a program in a namespace; it must succeed.
func (n *node) in(ns string, argv ...string) string {
	n.t.Helper()
	out, err := exec.Command("ip", append([]string{"netns", "exec", ns}, argv...)...).CombinedOutput()
	if err != nil {
		n.t.Fatalf("%v in %s: %v %s", argv, ns, err, out)
	}
	return string(out)
}

// soon waits for a condition, and says how long it took.
func (n *node) soon(what string, f func() (seen any, done bool)) {
	n.t.Helper()
	began := time.Now()
	wait.Until(n.t, what, f)
	n.t.Logf("%s after %v", what, time.Since(began).Round(time.Millisecond))
}

// TestLateInterfaces verifies that a later interface is guarded immediately, and reported only if no ADD announces it.
// One without an end on the host is reported as a gap.
func TestLateInterfaces(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start("defaultMode: enforce")
	web := n.pod("web-1")
	d.add(web)
	tables := func(ns string) string { return n.in(ns, "nft", "list", "tables") }

	web.wire("eth1", "veth901", mustAddr("10.88.9.1"), mustAddr("fd00:88::901"))
	second := web.request("ADD")
	second.IfName, second.Network = "eth1", "other"
	second.Interfaces = []api.CNIInterface{{Name: "eth1", Addrs: []string{"10.88.9.1/24", "fd00:88::901/64"}}}
	d.cni(second)
	time.Sleep(dataplane.UnannouncedWait + time.Second) // in which a false alert would come
	if all := d.alertsOf(alert.Tamper); len(all) > 0 {
		t.Errorf("an interface that ADD told of: %+v", all)
	}

	web.wire("eth2", "veth902", mustAddr("10.88.9.2"), mustAddr("fd00:88::902"))
	n.soon("an interface without ADD is guarded", func() (any, bool) {
		got := tables(n.name)
		return got, strings.Contains(got, "netdev bulkhead-veth902")
	})
	n.soon("with its address", func() (any, bool) {
		got := n.in(n.name, "nft", "list", "table", "netdev", "bulkhead-veth902")
		return got, strings.Contains(got, "10.88.9.2")
	})
	d.wantAlert(alert.Tamper, "the interface", func(a alert.Alert) bool { return strings.Contains(a.Reason, "interface eth2 (veth) was added") })
	n.in(web.nsName, "ip", "addr", "add", "10.88.9.77/24", "dev", "eth2")
	d.wantAlert(alert.Tamper, "its address", func(a alert.Alert) bool { return strings.Contains(a.Reason, "10.88.9.77") })
	if list := n.in(n.name, "nft", "list", "table", "netdev", "bulkhead-veth902"); strings.Contains(list, "10.88.9.77") {
		t.Errorf("an address that the container added later may send:\n%s", list)
	}
	n.in(n.name, "ip", "link", "del", "veth902")
	n.soon("its guard goes with it", func() (any, bool) {
		got := tables(n.name)
		return got, !strings.Contains(got, "veth902")
	})

	n.in(n.name, "ip", "link", "add", "mv9", "link", "br0", "type", "macvlan", "mode", "bridge")
	n.in(n.name, "ip", "link", "set", "mv9", "netns", web.nsName)
	n.in(web.nsName, "ip", "link", "set", "mv9", "up")
	n.soon("without an end on the host the chain is inside", func() (any, bool) {
		got := tables(web.nsName)
		return got, strings.Contains(got, "netdev bulkhead-mv9")
	})
	d.wantAlert(alert.Tamper, "the gap", func(a alert.Alert) bool {
		return strings.Contains(a.Reason, "interface mv9 has no end on the host") && a.Severity == alert.Medium
	})
	st, err := d.client.Status(ctx)
	n.must(err)
	if !strings.Contains(fmt.Sprint(st.Warnings), "mv9 has no end on the host") {
		t.Errorf("status says nothing of the gap: %q", st.Warnings)
	}
	// Renaming it does not shake the chain off.
	n.in(web.nsName, "ip", "link", "set", "mv9", "name", "evil9")
	n.soon("the chain follows the interface", func() (any, bool) {
		got := tables(web.nsName)
		return got, strings.Contains(got, "netdev bulkhead-evil9")
	})
	n.in(web.nsName, "ip", "link", "del", "evil9")
	n.soon("it goes with it", func() (any, bool) {
		got := tables(web.nsName)
		return got, !strings.Contains(got, "evil9")
	})
	// What is left can be changed all the same.
	d.apply("", api.File{Name: "cart.yaml", Data: fixture.CartOnly})
	rows, err := d.client.Workloads(ctx)
	n.must(err)
	if len(rows) != 1 || rows[0].Error != "" || !rows[0].Guarded {
		t.Errorf("workload %+v", rows)
	}
}

// TestTakeoverWhileDown lets root in the container take over the table while no daemon or holder runs. The guard stays
// in effect, and the next daemon takes the table back and reports that.
func TestTakeoverWhileDown(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	lines := []string{"defaultMode: enforce", `holder: ""`}
	d := n.start(lines...)
	web, cart, bad := n.pod("web-1"), n.pod("cart-1"), n.pod("bad-1")
	d.add(web, cart, bad)
	cart.serve(8080)
	d.apply("", api.File{Name: "cart.yaml", Data: fixture.CartOnly})
	d.kill()
	// nft 1.0.6 knows the owner's flag, but not persist: the table is another one, and its own.
	n.in(cart.nsName, "nft", "delete", "table", "inet", "bulkhead")
	foreignOwner := exec.Command("ip", "netns", "exec", cart.nsName, "nft", "-i")
	in, err := foreignOwner.StdinPipe()
	n.must(err)
	n.must(foreignOwner.Start())
	t.Cleanup(func() { _ = in.Close(); _ = foreignOwner.Wait() })
	_, err = fmt.Fprintln(in, "add table inet bulkhead { flags owner; }")
	n.must(err)
	n.soon("the table has a foreign owner", func() (any, bool) {
		out, err := exec.Command("ip", "netns", "exec", cart.nsName, "nft", "list", "table", "inet", "bulkhead").CombinedOutput()
		return string(out), err == nil
	})
	d = n.start(lines...)
	d.wantAlert(alert.Tamper, "the seizure", func(a alert.Alert) bool {
		return strings.Contains(a.Reason, "was taken over") && strings.Contains(a.Reason, "it was taken back") &&
			strings.Contains(a.Reason, fmt.Sprintf("by nft (pid %d)", foreignOwner.Process.Pid)) && a.Severity == alert.Critical
	})
	if bad.reaches(cart.v4, 8080) == nil {
		t.Error("what is denied got through")
	}
	n.must(web.reaches(cart.v4, 8080))
}

// TestGoroutines: a workload more costs one goroutine, its routine.
func TestGoroutines(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	d.add(n.pod("web-1"))
	before, _ := d.size()
	const more = 8
	for i := range more {
		d.add(n.pod(fmt.Sprintf("cart-%d", i)))
	}
	eventually(t, "what began with an ADD has ended", func() error {
		after, _ := d.size()
		if after > before+more+2 {
			return fmt.Errorf("%d workloads cost %d goroutines", more, after-before)
		}
		return nil
	})
}

// TestRenamedHostEnd: a guard goes on to stop frames when the host's end of the veth gets another name.
func TestRenamedHostEnd(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start("defaultMode: enforce")
	web := n.pod("web-1")
	d.add(web)
	old := web.host
	spoofed := func(host string) bool {
		// From an address that is not its own, past the IP stack's own choice of one.
		n.in(web.nsName, "ip", "addr", "add", "10.88.200.200/32", "dev", "lo")
		defer n.in(web.nsName, "ip", "addr", "del", "10.88.200.200/32", "dev", "lo")
		count := func() string {
			return n.in(n.name, "nft", "list", "counter", "netdev", "bulkhead-"+host, "spoofed")
		}
		before := count()
		_ = exec.Command("ip", "netns", "exec", web.nsName, "busybox", "arping", "-c", "2", "-w", "1", "-I", "eth0", "-s", "10.88.200.200", "10.88.0.1").Run() // nobody answers
		return count() != before
	}
	if !spoofed(old) {
		t.Fatal("the guard does not stop a frame of a false sender: the rest would prove nothing")
	}
	n.in(n.name, "ip", "link", "set", old, "name", "renamed0")
	n.soon("its guard follows", func() (any, bool) {
		list := n.in(n.name, "nft", "list", "tables")
		return list, strings.Contains(list, "bulkhead-renamed0") && !strings.Contains(list, "bulkhead-"+old)
	})
	if !spoofed("renamed0") {
		t.Error("the guard does not stop frames any more")
	}
	d.wantAlert(alert.Tamper, "the new name", func(a alert.Alert) bool { return strings.Contains(a.Reason, "to renamed0") })
}
