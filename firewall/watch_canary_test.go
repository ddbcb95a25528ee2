package firewall

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nswatch"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Each deletion of the canary table is reported with the process that caused it, and the table is created again.
func TestWatchCanary(t *testing.T) {
	t.Parallel()
	path := kerneltest.Namespace(t)
	ns, err := Open(Config{NetNS: path})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ns.Close() })
	if _, err := ns.Apply(Compile(Spec{Mode: policy.Enforce})); err != nil {
		t.Fatal(err)
	}
	ev := testWatch(t, WatchConfig{Namespace: path, Own: ns})
	list := func() string { return kerneltest.In(t, path, "nft", "list", "tables") }
	if !strings.Contains(kerneltest.In(t, path, "nft", "list", "ruleset"), nswatch.CanaryComment) {
		t.Error("the canary table says nothing of its purpose")
	}
	for _, c := range []struct{ command, what string }{
		{"flush ruleset", "the ruleset was flushed, or table inet bulkhead-tripwire deleted"},
		{"delete table inet bulkhead-tripwire", "the ruleset was flushed, or table inet bulkhead-tripwire deleted"},
		{"add table ip evil; flush ruleset", "the ruleset was flushed, or table inet bulkhead-tripwire deleted, table ip evil was added, table ip evil was deleted"},
		{"delete table inet bulkhead-tripwire; add table inet bulkhead-tripwire",
			"the ruleset was flushed, or table inet bulkhead-tripwire deleted, table inet bulkhead-tripwire was added"},
	} {
		kerneltest.Load(t, path, strings.ReplaceAll(c.command, "; ", "\n"))
		e := ev.next(t)
		if !e.Flushed || e.Process != "nft" || e.PID == 0 || e.What != c.what && !strings.HasPrefix(e.What, "the ruleset was flushed") {
			t.Errorf("%s: %+v", c.command, e)
		}
		if e.What != c.what {
			t.Logf("%s: %s", c.command, e.What)
		}
		wait.Text(t, c.command+": the canary table is laid again", CanaryTable, list)
		if !strings.Contains(list(), "inet bulkhead\n") {
			t.Errorf("%s: our table is gone", c.command)
		}
	}
	ev.quiet(t, path)

	if err := ev.Remove(); err != nil {
		t.Error(err)
	}
	if err := ev.Remove(); err != nil {
		t.Errorf("removed twice: %v", err)
	}
	if strings.Contains(list(), CanaryTable) {
		t.Error("the canary table is still there")
	}
	ev.quiet(t, path)
}

// The transactions of two concurrent processes are each attributed to the right process.
func TestWatchAttributesConcurrentChanges(t *testing.T) {
	t.Parallel()
	path := kerneltest.Namespace(t)
	ns, err := Open(Config{NetNS: path})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ns.Close() })
	ev := testWatch(t, WatchConfig{Namespace: path, Own: ns})
	done := make(chan error, 1)
	go func() {
		for i := range 30 {
			if _, err := ns.Apply(Compile(Spec{Mode: policy.Mode(i % 3)})); err != nil {
				done <- err
				return
			}
		}
		done <- nil
	}()
	for i := range 10 {
		name := fmt.Sprintf("t%d", i)
		if out, err := exec.Command("ip", "netns", "exec", filepath.Base(path), "nft", "add", "table", "ip", name).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		if e := ev.next(t); e.What != "table ip "+name+" was added" || e.Process != "nft" {
			t.Errorf("%+v", e)
		}
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
	ev.quiet(t, path)
}

// TestCanaryTaken starts a Watch while another process owns the canary table. The Watch must report that and all other
// changes, and create the table once it is free.
func TestCanaryTaken(t *testing.T) {
	t.Parallel()
	path := kerneltest.Namespace(t)
	ns, err := netns.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()
	foreignOwner, err := nft.OpenSocket(ns, path)
	if err != nil {
		t.Fatal(err)
	}
	b := nft.NewBatch()
	b.NewTable(&Table{Family: FamilyINet, Name: CanaryTable}, nft.TableOwner)
	if err := foreignOwner.Commit(b); err != nil {
		t.Fatal(err)
	}
	ev := testWatch(t, WatchConfig{Namespace: path})
	if e := ev.next(t); !strings.Contains(e.What, "canary table cannot be created") {
		t.Errorf("reported %+v", e)
	}
	kerneltest.In(t, path, "ip", "link", "add", "evil0", "type", "bridge")
	if e := ev.next(t); !strings.Contains(e.What, "evil0") {
		t.Errorf("reported %+v", e)
	}
	if err := foreignOwner.Close(); err != nil { // this deletes the table
		t.Fatal(err)
	}
	wait.Text(t, "the canary table", nswatch.CanaryComment, func() string {
		if err := ev.Look(); err != nil {
			t.Fatal(err)
		}
		return kerneltest.In(t, path, "nft", "list", "ruleset")
	})
}

// TestCanaryIsNoForeignWrite checks that the start of a watch does not make a sweep read the rules again, whereas a
// write by another program does.
func TestCanaryIsNoForeignWrite(t *testing.T) {
	t.Parallel()
	for _, watchFirst := range []bool{true, false} {
		w := newTestNode(t).workload(t)
		w.open(t)
		if !watchFirst {
			w.apply(t, policy.Enforce, egress())
		}
		ev := testWatch(t, WatchConfig{Namespace: w.path, Own: w.ns})
		w.apply(t, policy.Enforce, egress())
		sweepReads := func() bool {
			before := w.ns.verified[InWorkload].at
			if err := w.ns.Sweep(); err != nil {
				t.Fatal(err)
			}
			return w.ns.verified[InWorkload].at != before
		}
		if sweepReads() {
			t.Errorf("watch first %v: the first sweep read the rules", watchFirst)
		}
		kerneltest.In(t, w.path, "nft", "flush", "ruleset")
		if e := ev.next(t); !e.Flushed {
			t.Errorf("watch first %v: a flush was reported as %+v", watchFirst, e)
		}
		if !sweepReads() {
			t.Errorf("watch first %v: the sweep after a flush did not read the rules", watchFirst)
		}
	}
}
