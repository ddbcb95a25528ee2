package alerting

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
)

func TestUndoOfCloseChanges(t *testing.T) {
	const millisecond = 1 << 16
	first := gossip.Timestamp(time.Date(2027, 1, 2, 12, 0, 0, 0, time.UTC).UnixMilli()) * millisecond
	for name, second := range map[string]gossip.Timestamp{
		"in one second":                    first + 300*millisecond,
		"while another node's clock leads": first + 1,
	} {
		changes := []*lastChange{{name: replicatedName("n1", second), number: 8}, {name: replicatedName("n1", first), number: 7}}
		for _, cause := range changes {
			a := alert.Alert{Details: &alert.Details{Edges: []alert.Edge{{Until: cause.name, Change: cause.name}}}}
			for _, c := range changes {
				c.adviseUndo(&a)
			}

			var got []uint64
			for _, x := range a.Details.Advice {
				got = append(got, x.Change)
			}
			if !slices.Equal(got, []uint64{cause.number}) {
				t.Errorf("%s: advises undoing %v, want %d", name, got, cause.number)
			}
		}
	}
}

func TestUndoOfModeLabels(t *testing.T) {
	p := new(desired.Plan)
	p.ModesBefore, p.Modes = new(state.Modes), new(state.Modes)
	objects, _, undo := new(Manager).describeChange(p, time.Now())
	if objects != "labels" || !strings.Contains(undo, "kubectl bulkhead undo") {
		t.Errorf("got %q for a change of %s, want the command undo for labels", undo, objects)
	}

	c := lastChange{name: "a change of mode labels", undo: undo}
	a := alert.Alert{Details: &alert.Details{Edges: []alert.Edge{{Until: c.name, Change: c.name}}}}
	c.adviseUndo(&a)
	if got := a.Details.Advice; len(got) != 1 || !strings.Contains(undo, got[0].Command) {
		t.Errorf("got the advice %+v, want the command of %q that lists the numbers", got, undo)
	}
}
