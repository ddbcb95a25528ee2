package firewall

import (
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset/rulesettest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// wantTraffic checks TCP, UDP and ICMP over IPv4 and IPv6.
func wantTraffic(t *testing.T, when string, client, server *testWorkload, want bool) {
	t.Helper()
	var all sync.WaitGroup
	for _, v6 := range []bool{false, true} {
		for _, p := range probes {
			all.Go(func() {
				if got := p.try(client, server, v6, kerneltest.Patience(want)); got != want {
					t.Errorf("%s: %s from %s to %s: passed %v, want %v", when, p.name, client.addr(v6), server.addr(v6), got, want)
				}
			})
		}
	}
	all.Wait()
}

// stop closes the workload's sockets and waits until the kernel has deleted the table that they owned.
func (w *testWorkload) stop(t *testing.T) {
	t.Helper()
	w.close(t)
	wait.Until(t, "the owned table is deleted", func() (any, bool) {
		got := w.tables(t)
		return got, !strings.Contains(got, " "+TableName+"\n")
	})
	w.ns = nil
}

func (w *testWorkload) tables(t *testing.T) string {
	return kerneltest.In(t, w.path, "nft", "list", "tables")
}

func TestStandbyEnforces(t *testing.T) {
	kernelWithout(t, "persist")
	node := newTestNode(t)
	w, current, former := node.workload(t), node.workload(t), node.workload(t)
	for _, each := range []*testWorkload{w, current, former} {
		each.serve(t, 80, 53)
	}
	only := func(peer *testWorkload) policy.Sides { return both(egress(allows(peer)...), ingress(allows(peer)...)) }
	for _, kind := range []string{"veth", "macvlan"} {
		w.apply(t, policy.Enforce, only(former))
		w.apply(t, policy.Enforce, only(current))
		w.stop(t)
		wantTraffic(t, kind, current, w, true)
		wantTraffic(t, kind, w, current, true)
		wantTraffic(t, kind, former, w, false)
		wantTraffic(t, kind, w, former, false)
		if missing := w.open(t).Missing(); len(missing) > 0 {
			t.Errorf("%s: missing tables: %q", kind, missing)
		}
		active := w.ns.ActiveSides(policy.Enforce)
		if changes := Diff(Compile(w.spec(policy.Enforce, active)), Compile(w.spec(policy.Enforce, only(current)))); len(changes) > 0 {
			t.Errorf("%s: the active policy is not read from the standby copy: %v", kind, changes)
		}

		w.apply(t, policy.Enforce, only(former))
		wantTraffic(t, kind+", policy changed during the restart", former, w, true)
		w.apply(t, policy.Learn, only(former))
		if tables := w.tables(t); strings.Contains(tables, standbySuffix) {
			t.Errorf("%s: learn mode has a standby copy:\n%s", kind, tables)
		}
		w.apply(t, policy.Enforce, only(former))
		w.unguarded()
		if tables := w.tables(t); tables != "" {
			t.Errorf("%s: Remove left tables:\n%s", kind, tables)
		}
	}
}

// TestStandbyKeepsReplyState sends one UDP request, and checks that responses to it pass each time the original table
// or its copy was created again.
func TestStandbyKeepsReplyState(t *testing.T) {
	kernelWithout(t, "persist")
	node := newTestNode(t)
	w, server := node.workload(t), node.workload(t)
	sides := both(egress(allows(server)...), ingress())
	w.apply(t, policy.Learn, sides)
	from, to := udpSocket(t, w, 40000), udpSocket(t, server, 53)
	if _, err := from.WriteToUDPAddrPort([]byte("request"), netip.AddrPortFrom(server.v4, 53)); err != nil || !receives(to, "request", true) {
		t.Fatalf("the request did not arrive: %v", err)
	}
	respond := func(when string) {
		t.Helper()
		if _, err := to.WriteToUDPAddrPort([]byte(when), netip.AddrPortFrom(w.v4, 40000)); err != nil || !receives(from, when, true) {
			t.Fatalf("%s: the response did not arrive: %v", when, err)
		}
	}
	w.apply(t, policy.Enforce, sides)
	respond("enforcing")
	kerneltest.In(t, w.path, "nft", "flush", "ruleset")
	if err := w.ns.Sweep(); err != nil || !strings.Contains(w.tables(t), standbySuffix) {
		t.Fatalf("the copy was not restored: %v", err)
	}
	respond("repaired")
	w.stop(t)
	respond("stopped")
	w.apply(t, policy.Enforce, sides)
	respond("restarted")
}

func TestStandbyFollowsNames(t *testing.T) {
	kernelWithout(t, "persist")
	node := newTestNode(t)
	w, before, after := node.workload(t), node.workload(t), node.workload(t)
	sides := rulesettest.WithNames(Spec{Sides: egress()}).Sides
	for _, peer := range []*testWorkload{before, after} { // the copy is created
		peer.serve(t, 80, 0)
		if w.ns == nil {
			w.open(t)
		}
		entries := []policy.Entry{testEntry(peer.v4.String(), identity.TCP, 80, 80)}
		if err := w.ns.Learn([]Learned{{Addr: peer.v4, Entries: entries, Until: time.Now().Add(time.Hour)}}); err != nil {
			t.Fatal(err)
		}
		w.apply(t, policy.Enforce, sides)
	}
	w.stop(t)
	for _, peer := range []*testWorkload{before, after} {
		if !w.talks("tcp", netip.AddrPortFrom(peer.v4, 80), kerneltest.Patience(true)) {
			t.Errorf("%s is allowed by name and unreachable", peer.v4)
		}
	}
}

// TestStandbyCannotBlockUpdates checks that updates succeed while a process in the container owns the standby table.
func TestStandbyCannotBlockUpdates(t *testing.T) {
	kernelWithout(t, "persist")
	node := newTestNode(t)
	w, peer := node.workload(t), node.workload(t)
	w.serve(t, 80, 53)
	w.apply(t, policy.Enforce, ingress(allows(peer)...))
	other, err := nft.OpenSocket(w.ns.file, w.path)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	b, table := nft.NewBatch(), standbyName(w.ns.have.Tables[0])
	nft.EncodeChange(Change{Op: DeleteTable, Table: table}, b, 0)
	b.NewTable(table, nft.TableOwner)
	if err := other.Commit(b); err != nil {
		t.Fatal(err)
	}
	w.apply(t, policy.Enforce, ingress())
	wantTraffic(t, "revoked", peer, w, false)
	if got := w.ns.Warnings(); len(got) != 1 || !strings.Contains(got[0], "standby") {
		t.Errorf("warnings: %q", got)
	}
	w.stop(t)
	if got := w.open(t).Missing(); len(got) != 1 || got[0] != "inet "+TableName {
		t.Errorf("missing tables: %q", got)
	}
}

// Without a holder, such a kernel deletes the table itself. That is no tampering, unless a standby copy is gone too.
func TestTableThatKernelDeletedIsNotMissing(t *testing.T) {
	kernelWithout(t, "persist")
	w := newTestNode(t).workload(t)
	for _, mode := range []policy.Mode{policy.Learn, policy.AlertMode, policy.Enforce} {
		w.apply(t, mode, ingress())
		w.stop(t)
		kerneltest.In(t, w.path, "nft", "flush", "ruleset")
		w.ns = testOpen(t, Config{NetNS: w.path, Node: w.node.path, Interfaces: []Interface{w.ifc}, Want: Compile(w.spec(mode, ingress()))})
		if got := w.ns.Missing(); (len(got) > 0) != (mode == policy.Enforce) {
			t.Errorf("%v: missing tables: %q", mode, got)
		}
	}
}
