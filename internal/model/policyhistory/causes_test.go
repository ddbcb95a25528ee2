package policyhistory

import (
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// Commands and edits alternately remove and set a mode, beginning with a removal. Both are given by their second.
func TestCausesOfRepeatedEdits(t *testing.T) {
	edit := func(i int) []api.ModeEdit {
		modes := [2]string{"enforce", ""}
		return []api.ModeEdit{{ModeLabel: api.ModeLabel{Namespace: "shop", Mode: modes[(i+1)%2]}, Before: modes[i%2]}}
	}
	for _, tt := range []struct {
		name            string
		commands, edits []int64
		byTool          []int64
	}{
		{name: "a command and its undo", commands: []int64{0, 1}, edits: []int64{0, 1}},
		{name: "a tool repeats the command", commands: []int64{0, 1}, edits: []int64{0, 1, 2}, byTool: []int64{2}},
		{name: "the user's clock is ahead", commands: []int64{3, 4}, edits: []int64{0, 1, 2}, byTool: []int64{2}},
		{name: "the node has missed both commands", commands: []int64{0, 1}, edits: []int64{2}, byTool: []int64{2}},
		{name: "a command repeats it, and the user's clock is behind", commands: []int64{0, 1, 2}, edits: []int64{3, 4, 5}},
		{name: "the edits end shortly before the undo", commands: []int64{0, 10}, edits: []int64{0}},
		{name: "the clock of the second user is ahead", commands: []int64{0, 30, 20}, edits: []int64{0, 10, 31}},
		{name: "the edits end long before the undo", commands: []int64{0, 600}, edits: []int64{0}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var commands []*Entry
			for i, at := range tt.commands {
				commands = append(commands, &Entry{Number: uint64(i), Time: time.Unix(at, 0), Modes: edit(i)})
			}
			var changes []api.ObjectChange
			for i, at := range tt.edits {
				changes = append(changes, api.ObjectChange{Time: time.Unix(at, 0), Modes: edit(i)})
			}
			var got []int64
			for i, causes := range CausesOf(changes, commands) {
				if causes[0] == nil {
					got = append(got, tt.edits[i])
				}
			}
			if !slices.Equal(got, tt.byTool) {
				t.Errorf("got the edits %v of other tools, want %v", got, tt.byTool)
			}
		})
	}
}

func TestSameVersion(t *testing.T) {
	const text = "{metadata: {name: db}, spec: {priority: 5}}"
	for other, want := range map[string]bool{
		"spec:\n  priority: 5\nmetadata:\n  name: db\n":                                         true,
		"{metadata: {name: db, annotations: {" + ChangeCause + ": undo}}, spec: {priority: 5}}": true,
		"{metadata: {name: db, annotations: {team: a}}, spec: {priority: 5}}":                   false,
		"{metadata: {name: db, labels: {team: a}}, spec: {priority: 5}}":                        false,
		"{metadata: {name: db}, spec: {priority: 6}}":                                           false,
		"{": false,
		"":  false,
	} {
		if got := SameVersion(text, other); got != want {
			t.Errorf("%q: got %v, want %v", other, got, want)
		}
	}
}
