package dataplane

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The records of all guards pass Report, whether the guard is on the node or in the namespace.
func TestReportOmitsFramesOfChange(t *testing.T) {
	open := firewall.Spec{Mode: policy.Enforce}
	closed := firewall.Spec{Mode: policy.Enforce, Sides: policy.Sides{Egress: policy.Side{Isolated: true}}}
	for _, tt := range []struct {
		name   string
		before firewall.Spec
		age    time.Duration
		want   bool
	}{
		{"its verdict changes", open, 0, false},
		{"its verdict stays", closed, 0, true},
		{"it precedes the change", open, time.Hour, true},
	} {
		dp, me := testManager(t), shopWorkload(0, "web")
		dp.index.Upsert(me)
		w := monitoredWorkload(dp, me.ID)
		dp.insert(w)
		reported := false
		dp.hooks.Flow = func(string, flow.Record) { reported = true }

		end := w.recent.begin(tt.before, closed)
		dp.Report(me.ID, flow.Record{
			Event: flow.Raw, Direction: policy.Egress, Time: time.Now().Add(-tt.age),
			Server: netip.MustParseAddr("198.51.100.7"), Protocol: identity.UDP, Port: 9000,
		})
		end()
		if reported != tt.want {
			t.Errorf("%s: got reported %t, want %t", tt.name, reported, tt.want)
		}
	}
}

// The workload has no namespace, so no socket is found, as after its program has closed it.
func TestRetransmissionOfClosedConnection(t *testing.T) {
	w := monitoredWorkload(testManager(t), shopWorkload(0, "web").ID)
	closed := firewall.Spec{Mode: policy.Enforce, Sides: policy.Sides{Egress: policy.Side{Isolated: true}}}
	segment := flow.Record{Event: flow.Raw, Server: netip.MustParseAddr("198.51.100.7"), Protocol: identity.TCP, Port: 80}

	end := w.recent.begin(firewall.Spec{Mode: policy.Learn}, closed)
	changed := time.Now()
	end()

	const pool = 100
	for _, c := range []struct {
		name      string
		after     time.Duration
		firstPort uint16
		want      bool
	}{
		{"a segment during the change", 0, 40000, true},
		{"its retransmission", time.Minute, 40000, true},
		{"a segment of another connection", time.Minute, 40000 + pool, false},
		{"a segment after the kernel has given up", time.Hour, 40000, false},
	} {
		for i := range uint16(pool) {
			segment.Time, segment.ClientPort = changed.Add(c.after), c.firstPort+i
			if got := w.causedByChange(&segment); got != c.want {
				t.Fatalf("%s, from port %d: attributed to the change: %t, want %t", c.name, segment.ClientPort, got, c.want)
			}
		}
	}
}

func TestFramesOfTakeover(t *testing.T) {
	for _, differed := range []bool{true, false} {
		dp, me := testManager(t), shopWorkload(0, "web")
		w := monitoredWorkload(dp, me.ID)
		frame := flow.Record{Event: flow.Raw, Server: netip.MustParseAddr("198.51.100.7"), Protocol: identity.UDP, Port: 9000}

		whileDown := frame
		whileDown.Time = time.Now().Add(-time.Second)
		end := w.recent.beginTakeover()
		frame.Time = time.Now()
		end(differed)

		if got := w.causedByChange(&frame); got != differed {
			t.Errorf("the rules differed: %t; got a frame caused by the change: %t", differed, got)
		}
		if w.causedByChange(&whileDown) {
			t.Errorf("the rules differed: %t; got an excuse for a frame from before the change", differed)
		}
	}
}

func TestReducedSidesDifferForTheSameCalls(t *testing.T) {
	dice := rand.New(rand.NewPCG(testseed.Get(t), 0))
	addr := func(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(n)}) }
	entries := func(n int) (out []policy.Entry) {
		for range n {
			peer, port := netip.PrefixFrom(addr(dice.IntN(64)), 32-dice.IntN(4)*dice.IntN(2)).Masked(), uint16(80+dice.IntN(2))
			out = append(out, policy.Entry{Peer: peer, Protocol: identity.TCP, Port: port, EndPort: port})
		}
		return out
	}
	differ := func(sides [2]policy.Side, call ruleset.Access) bool {
		return ruleset.NewSidePermissions(sides[0]).Allows(call) != ruleset.NewSidePermissions(sides[1]).Allows(call)
	}

	for range 200 {
		var whole [2]policy.Side
		common, denied := entries(20), policy.ListOf(entries(1)...)
		for i := range whole {
			whole[i] = policy.Side{Isolated: true, Entries: policy.ListOf(slices.Concat(common, entries(dice.IntN(3)))...), Denied: denied}
		}
		reduced := whole
		reduceToDifference(&reduced[0], &reduced[1])
		if reduced[0].Entries.Len() >= len(common) {
			t.Fatalf("%v is not reduced", whole)
		}
		for n := range 128 {
			if call := (ruleset.Access{Peer: addr(n / 2), Proto: identity.TCP, Port: uint16(80 + n%2)}); differ(reduced, call) != differ(whole, call) {
				t.Fatalf("%v: %v and its reduction %v disagree", call, whole, reduced)
			}
		}
	}
}
