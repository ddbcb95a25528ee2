package dataplane

import (
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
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
