package record_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestCallsNameTheirRuleAndChange(t *testing.T) {
	r := newRig(t)
	r.at(1).call(80, policy.Allow)
	r.at(2).admit("db")
	r.at(3).admit("extra", 80)
	r.at(4).call(80, policy.Allow)
	r.at(5).admit("extra", 81)
	r.at(6).admit("extra", 81, 82) // a later edit of the same policy is not the cause
	r.at(7).History.Stop()
	r.at(8).start()
	r.at(9).call(80, policy.Deny)
	r.at(10).call(90, policy.Deny)
	r.at(11).mode("shop/db", "alert")
	r.at(12).call(80, policy.Alert)
	r.at(13).mode("shop/db", "enforce")
	r.at(14).call(80, policy.Deny)

	// These denials are counted only after a rule has allowed the call.
	r.at(15).admit("extra", 80)
	counted := r.at(16).packet(web, 80, policy.Deny)
	counted.Repeat, counted.Count, counted.CountedSince = true, 60, noon.Add(10*time.Second)
	r.Observer.HandleRecord("db-1", counted)

	for range 2 { // from memory, and from the files
		r.want(api.RecordCalls,
			"1-1 80 allow x1",
			"4-4 80 allow x1 shop/extra ingress[0] since 3",
			"9-9 80 deny x1 shop/db, shop/extra since 5",
			"10-10 90 deny x1 shop/db, shop/extra since 2",
			"12-12 80 alert x1 shop/db, shop/extra since 11",
			"14-15 80 deny x61 shop/db, shop/extra since 13",
			"7-8 down")
		r.History.Flush(true)
	}
}

func TestChangesAndProtection(t *testing.T) {
	r := newRig(t)
	r.at(10).admit("db")
	r.at(20).admit("db", 80)
	r.at(30).mode("*", "learn")
	set, err := state.QuarantineSet("shop", "a scan")
	r.must(err)
	r.at(40).Desired.Quarantine("db-1", set)
	r.History.Confirm("db-1")
	r.at(41).call(80, policy.Deny)
	r.at(50).Desired.QuarantineBy("alice", "db-1", nil)
	r.History.Confirm("db-1")
	r.at(3700).History.Flush(true)

	r.at(3800).want(api.RecordChanges,
		"10-10 NetworkPolicy shop/db created widens 0",
		"20-20 NetworkPolicy shop/db changed widens 2",
		"30-30 emergency switch on widens 2",
		"40-40 shop/db-1 quarantined widens 0",
		"50-50 quarantine of shop/db-1 ended widens 1")
	r.want(api.RecordProtection, "0-10 open enforce", "10-20 enforced enforce",
		"20-30 enforced enforce", // a new period, because the rule admits any client
		"30-40 open learn", "40-50 enforced enforce", "50-3800 open learn")
	r.want(api.RecordCalls, "41-41 80 deny x1 shop/quarantine since 40")
	if changes := r.read(api.RecordQuery{Kind: api.RecordChanges}).Changes; changes[3].Who != "bulkheadd" || changes[4].Who != "alice" {
		t.Errorf("the quarantine was set by %q and ended by %q, want bulkheadd and alice", changes[3].Who, changes[4].Who)
	}
	if e := r.read(api.RecordQuery{Kind: api.RecordChanges, Texts: true}).Changes[1].Edits[0]; !strings.Contains(e.Before, "ingress: []") || !strings.Contains(e.After, "port: 80") {
		t.Errorf("the edit lacks its texts: %+v", e)
	}
}

func TestKillLosesOneBatchOfCalls(t *testing.T) {
	r := newRig(t)
	r.at(1).call(80, policy.Allow)
	r.at(300).History.Flush(true)
	r.at(301).call(81, policy.Allow)
	r.at(310).admit("db")
	r.at(320).History.Flush(false)
	r.at(330).start()

	r.at(340).want(api.RecordCalls, "1-1 80 allow x1", "300-320 killed", "320-330 down")
	r.want(api.RecordChanges, "310-310 NetworkPolicy shop/db created widens 0", "320-330 down")
	r.want(api.RecordProtection, "0-310 open enforce", "310-320 enforced enforce", "330-340 enforced enforce", "320-330 down")

	r.must(os.WriteFile(filepath.Join(r.dir, "history/v1/checkpoint.json"), []byte("{"), 0o600))
	r.at(350).start()
	r.want(api.RecordCalls, "1-1 80 allow x1", "0-1 unrecorded", "1-350 down")
}

func TestPooledConnectionIsInEveryPeriod(t *testing.T) {
	r := newRig(t)
	r.at(1).call(80, policy.Allow)
	r.open = []flow.Record{r.packet(web, 80, policy.Allow)}
	r.at(290).History.Stopping()
	r.at(300).History.Flush(true)
	r.at(310).admit("db", 80)
	r.at(320).History.Stopping()
	r.History.Flush(true)
	r.at(380).History.Stopping()
	r.open = nil
	r.at(400).want(api.RecordCalls, "1-290 80 allow x1", "290-310 80 allow x0", "310-320 80 allow x0 shop/db ingress[0]",
		"320-400 80 allow x0 shop/db ingress[0]") // it ended at some time after 380
}

func TestLostRecordsAndClockStep(t *testing.T) {
	r := newRig(t)
	r.at(100).History.Flush(false)
	r.losses = 7
	r.at(110).call(80, policy.Allow)
	r.History.Flush(true)
	r.at(50).History.Flush(false)
	r.at(60).call(81, policy.Allow)
	r.want(api.RecordCalls, "60-60 81 allow x1", "110-110 80 allow x1", "50-110 clock", "90-110 lost")
}

func TestFloodsAreFolded(t *testing.T) {
	r := newRig(t).at(1)
	for i := range 2000 {
		r.add(r.packet(web, 1+i, policy.Deny), r.packet(netip.AddrFrom4([4]byte{198, 18, byte(i >> 8), byte(i)}), 1+i, policy.Deny))
	}
	r.call(80, policy.Allow)
	r.History.Flush(true)

	denied := r.read(api.RecordQuery{Kind: api.RecordCalls, Verdict: "deny"})
	sum := uint64(0)
	for _, f := range denied.Calls {
		sum += f.Count
	}
	if sum != 4000 || len(denied.Calls) != 129+1024+65 || len(denied.Gaps) != 1 || denied.Gaps[0].Reason != api.GapFolded {
		t.Errorf("%d rows count %d calls; gaps %v", len(denied.Calls), sum, denied.Gaps)
	}
	if allowed := r.read(api.RecordQuery{Kind: api.RecordCalls, Verdict: "allow", Port: 80, Address: web.String()}); len(allowed.Calls) != 1 {
		t.Errorf("the allowed call has the rows %v", allowed.Calls)
	}
}

func TestFloodEvictsOnlyItself(t *testing.T) {
	r := newRig(t, func(r *rig) { r.limits.Size = 1 })
	r.at(1).admit("db", 80)
	r.at(2).call(80, policy.Allow)
	random := rand.NewChaCha8([32]byte{})
	for batch := range 10 {
		c := r.Observer.OpenCalls("db-1", []flow.Record{r.at(10+batch).packet(web, 1, policy.Deny)})[0]
		for range 128 {
			noise := make([]byte, 1000) // fills the disk with few rows
			_, _ = random.Read(noise)
			c.Row.Name = fmt.Sprintf("%x", noise)
			r.History.Add(&c)
		}
		r.History.Flush(true)
	}

	size := int64(0)
	for _, s := range r.History.Streams {
		size += s.Size()
	}
	got := r.read(api.RecordQuery{Kind: api.RecordCalls, Port: 80})
	if size > 1<<20 || len(got.Calls) != 1 || len(got.Gaps) != 1 || got.Gaps[0].Reason != api.GapThinned {
		t.Errorf("%d bytes: %+v", size, got)
	}
	r.want(api.RecordChanges, "1-1 NetworkPolicy shop/db created widens 0")
	r.want(api.RecordProtection, "0-1 open enforce", "1-19 enforced enforce")
}

func TestAgeLimit(t *testing.T) {
	r := newRig(t, func(r *rig) { r.limits.Days = 1 })
	for _, second := range []int{1, 7200, 90000} {
		r.at(second).call(80, policy.Allow)
		r.History.Flush(true)
	}
	r.want(api.RecordCalls, "7200-7200 80 allow x1", "90000-90000 80 allow x1", "0-2 expired")
}

func TestFullDisk(t *testing.T) {
	roottest.Need(t)
	r := newRig(t)
	disk := filepath.Join(r.dir, "history/v1")
	r.must(unix.Mount("tmpfs", disk, "tmpfs", 0, "size=256k"))
	t.Cleanup(func() { r.must(unix.Unmount(disk, unix.MNT_DETACH)) })
	warns := func() bool {
		warnings, _ := r.Health.Problems()
		return slices.ContainsFunc(warnings, func(w api.Warning) bool { return strings.Contains(w.Text, "history") })
	}

	r.must(os.WriteFile(disk+"/ballast", make([]byte, 256<<10), 0o600))
	r.at(1).call(80, policy.Allow)
	r.at(2).admit("db")
	r.History.Flush(true)
	warned := warns()
	r.must(os.Remove(disk + "/ballast"))
	r.at(3).call(80, policy.Deny)
	r.History.Stop()
	if !warned || warns() {
		t.Errorf("warning while full: %v, afterwards: %v", warned, warns())
	}

	r.at(4).start()
	r.want(api.RecordCalls, "3-3 80 deny x1 shop/db since 2", "1-1 disk", "3-4 down")
	r.want(api.RecordChanges, "2-2 NetworkPolicy shop/db created widens 0", "3-4 down")
}

func TestDamagedFileIsAGap(t *testing.T) {
	r := newRig(t)
	for second := 1; second <= 2; second++ {
		r.at(second).call(80, policy.Allow)
		r.History.Flush(true)
	}
	files, _ := filepath.Glob(filepath.Join(r.dir, "history/v1/calls/*"))
	data, err := os.ReadFile(files[0])
	r.must(err)
	data[100] ^= 0xff
	r.must(os.WriteFile(files[0], data, 0o600))
	r.want(api.RecordCalls, "2-2 80 allow x1", "1-1 damaged")
}

func TestHangingDiskDelaysOnlyQueries(t *testing.T) {
	r := newRig(t)
	r.History.WhileDiskHangs(func() {
		r.at(1).call(80, policy.Allow)
		_, err := r.at(2).Query.SetMode(t.Context(), api.ServiceMode{Service: "shop/db", Mode: "alert"})
		r.must(err)
		r.History.Confirm("db-1")

		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := r.History.Read(ctx, api.RecordQuery{Kind: api.RecordCalls}); err == nil {
			t.Error("a query succeeded without the disk")
		}
	})
	r.want(api.RecordCalls, "1-1 80 allow x1")
	r.want(api.RecordChanges, "2-2 mode of shop/db default → alert widens 1")
}

func TestDisabledHistoryListsRecentFlows(t *testing.T) {
	r := newRig(t, func(r *rig) { r.limits.Days = 0 })
	r.at(1).call(80, policy.Allow)
	r.at(2).want(api.RecordCalls, "1-1 80 allow x1", "0-2 unrecorded")
	r.want(api.RecordProtection, "0-2 unrecorded")
}

func TestEnforcementEndsWhenTheChangeBegins(t *testing.T) {
	r := newRig(t, func(r *rig) { r.age = 3 * time.Second })
	r.at(10).admit("db")
	r.at(20).mode("shop/db", "alert")
	r.at(30).want(api.RecordProtection, "0-10 open enforce", "10-17 enforced enforce", "17-30 open alert")
}

// The kernel has new rules before they are confirmed, so calls can meet them in between.
func TestRowsKeepTheOrderOfUnconfirmedRules(t *testing.T) {
	r := newRig(t, func(r *rig) { r.age = 2 * time.Second })
	r.at(1).admit("db")
	r.at(5).call(80, policy.Deny)

	r.at(10).unconfirmedMode("alert")
	r.at(11).call(80, policy.Alert)
	r.at(12).History.Flush(false)
	counted := r.at(13).packet(web, 80, policy.Deny)
	counted.Repeat, counted.CountedSince = true, noon.Add(5*time.Second)
	r.Observer.HandleRecord("db-1", counted)

	r.at(14).unconfirmedMode("enforce")
	r.at(15).call(80, policy.Deny)
	r.at(16).History.Flush(false)
	r.want(api.RecordCalls, "5-10 80 deny x2 shop/db since 1", "11-11 80 alert x1 shop/db since 10", "15-15 80 deny x1 shop/db since 14")
}

// A pool reconnects as soon as the new rules close its connection.
func TestRevokedConnectionPrecedesItsDenial(t *testing.T) {
	r := newRig(t, func(r *rig) { r.age = 2 * time.Second })
	r.at(1).admit("db")
	r.at(2).mode("shop/db", "alert")
	r.at(3).call(80, policy.Alert)
	r.open = []flow.Record{r.packet(web, 80, policy.Alert)}
	r.at(60).History.Stopping() // lists the open connections

	r.at(70).unconfirmedMode("enforce")
	r.open = nil
	r.at(71).call(80, policy.Deny)
	r.at(72).History.Flush(false)
	r.at(120).History.Stopping()
	r.want(api.RecordCalls, "3-70 80 alert x1 shop/db since 2", "71-71 80 deny x1 shop/db since 70")
}

func TestSlowChangeKeepsTimeAndRuleOfLateRecords(t *testing.T) {
	r := newRig(t)
	r.at(1).admit("db")
	r.age = 25 * time.Second
	late := r.at(99).packet(web, 80, policy.Deny)
	r.at(100).mode("shop/db", "alert")
	r.Observer.HandleRecord("db-1", late)

	r.at(101).History.Flush(false)
	counted := r.at(102).packet(web, 81, policy.Deny)
	counted.Repeat, counted.CountedSince = true, noon.Add(92*time.Second)
	r.Observer.HandleRecord("db-1", counted)
	r.want(api.RecordCalls, "92-92 81 deny x1 shop/db since 1", "99-99 80 deny x1 shop/db since 1")
}

func TestRestartCountsNoCallTwice(t *testing.T) {
	r := newRig(t)
	late := func(second, port int) flow.Record {
		found := r.at(second).packet(web, port, policy.Allow)
		found.Late, found.Count = true, 7
		return found
	}
	r.at(1).call(80, policy.Allow)
	r.at(2).History.Stop()
	r.found = []flow.Record{late(1, 80), late(3, 81)}
	r.at(4).start()
	r.want(api.RecordCalls, "1-1 80 allow x1", "3-3 81 allow x7", "2-4 down")
}

func TestTimeBeforeTheHistory(t *testing.T) {
	unrecorded := func(r *rig) (services []string) {
		for _, g := range r.read(api.RecordQuery{Kind: api.RecordProtection, Since: noon.Add(-time.Hour)}).Gaps {
			if g.Reason == api.GapUnrecorded {
				services = append(services, cmp.Or(g.Service, "all"))
			}
		}
		return services
	}
	r := newRig(t)
	if got := unrecorded(r); len(got) > 0 {
		t.Errorf("a new node makes %v unknown", got)
	}

	running := *r.Index.View().Workload("db-1")
	running.Adopted = true
	r.at(100).Index.Upsert(running)
	r.admit("db")
	r.History.Stop()
	r.at(110).start()
	if got := unrecorded(r); !slices.Equal(got, []string{"shop/db"}) {
		t.Errorf("a node that had a running workload makes %v unknown, want its service", got)
	}

	r.must(os.RemoveAll(filepath.Join(r.dir, "history")))
	r.at(120).start()
	if got := unrecorded(r); !slices.Equal(got, []string{"all"}) {
		t.Errorf("a node that had a daemon makes %v unknown, want all", got)
	}
}

func TestRestoreIsAChange(t *testing.T) {
	r := newRig(t)
	r.at(1).admit("db", 80)
	r.at(2).History.Stop()
	backup := t.TempDir()
	unpack := func(from, to string) {
		r.must(r.Store.Close())
		r.must(exec.Command("cp", "-a", from+"/.", to).Run())
		r.Node = nil
	}
	unpack(r.dir, backup)
	r.at(3).start()
	r.at(4).admit("db")
	r.at(5).History.Stop()
	unpack(backup, r.dir)
	r.at(6).start()
	r.at(7).call(80, policy.Allow)
	r.at(8).History.Stop()
	r.at(9).start()

	r.want(api.RecordChanges, "1-1 NetworkPolicy shop/db created widens 0", "4-4 NetworkPolicy shop/db changed widens 0",
		"6-6 NetworkPolicy shop/db changed (the state of generation 1 was restored) widens 2", "2-3 down", "2-6 restored", "8-9 down")
	r.want(api.RecordCalls, "7-7 80 allow x1 shop/db ingress[0] since 6", "2-3 down", "2-6 restored", "8-9 down")
}
