package policyhistory

import (
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestWithPeerChanges(t *testing.T) {
	found := func(number uint64, before string) api.ObjectChange {
		return api.ObjectChange{Number: number, Time: time.Unix(int64(number), 0), Late: true, Policies: []api.PolicyEdit{{Before: before}}}
	}
	kept := []api.ObjectChange{{Number: 20}, {Number: 10}}
	ahead := []api.ObjectChange{{Number: 40, Time: time.Unix(40, 0)}, {Number: 33, Time: time.Unix(30, 0)}, {Number: 32, Time: time.Unix(29, 0)}}

	for _, tt := range []struct {
		name      string
		own, kept []api.ObjectChange
		want      []uint64
	}{
		{"a new node", []api.ObjectChange{found(30, "")}, kept, []uint64{20, 10}},
		{"a start in two steps", []api.ObjectChange{found(31, ""), found(30, "")}, kept, []uint64{20, 10}},
		{"an edit during a restart", []api.ObjectChange{found(31, "text"), found(30, "")}, kept, []uint64{31, 20, 10}},
		{"numbers ahead of the clock", []api.ObjectChange{found(31, "")}, slices.Concat(ahead, kept), []uint64{33, 32, 20, 10}},
		{"the first node", []api.ObjectChange{found(31, ""), found(30, "")}, nil, []uint64{31, 30}},
	} {
		var got []uint64
		for _, c := range WithPeerChanges(api.ObjectHistory{Since: 31, Earlier: tt.own}, tt.kept).Earlier {
			got = append(got, c.Number)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestChangeOfANewNodeHidesNoKeptOne(t *testing.T) {
	change := func(name string, number uint64, second int64) api.ObjectChange {
		return api.ObjectChange{Number: number, Time: time.Unix(second, 0), Policies: []api.PolicyEdit{{PolicyName: api.PolicyName{Name: name}}}}
	}
	own, firstSight := change("own", 32, 32), api.ObjectChange{Number: 30, Time: time.Unix(31, 0), Late: true}
	byEarlyClock := change("own", 35, 30)
	kept := []api.ObjectChange{byEarlyClock, change("b", 34, 30), change("a", 33, 29), own, change("old", 20, 20)}

	var got []uint64
	for _, c := range WithPeerChanges(api.ObjectHistory{Since: 30, Changes: []api.ObjectChange{own}, Earlier: []api.ObjectChange{firstSight}}, kept).Earlier {
		got = append(got, c.Number)
	}
	if want := []uint64{34, 33, 20}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestChangeDuringTheQueryIsNotEarlier(t *testing.T) {
	h := api.ObjectHistory{Since: 20, Changes: []api.ObjectChange{{Number: 21}}}
	recorded := []api.RecordedChange{{Number: 20, Cause: "kubernetes"}, {Number: 21, Cause: "kubernetes"}, {Number: 22, Cause: "kubernetes"}}
	if got := WithRecorded(h, recorded).Earlier; len(got) != 1 || got[0].Number != 20 {
		t.Errorf("got %+v, want only the change 20", got)
	}
}

// The nodes agree on the number of a change by its edits, so a daemon must read the same ones that it saw before its restart.
func TestRecordedPromotionIsOneEdit(t *testing.T) {
	created := api.RecordedEdit{Name: "db", What: "created", After: "new"}
	removed := api.RecordedEdit{Name: "db", What: "removed", Before: "old"}
	other := api.RecordedEdit{Name: "web", What: "removed", Before: "web"}
	want := []api.PolicyEdit{
		{PolicyName: api.PolicyName{Name: "db"}, Before: "old"},
		{PolicyName: api.PolicyName{Name: "web"}, Before: "web", Removed: true},
	}

	for _, edits := range [][]api.RecordedEdit{{created, removed, other}, {removed, created, other}} {
		if got := ObjectChangeOf(api.RecordedChange{Edits: edits}).Policies; !slices.Equal(got, want) {
			t.Errorf("%+v: got %+v, want %+v", edits, got, want)
		}
	}
}

func TestRediscoveredEditIsNoChange(t *testing.T) {
	edit := func(number uint64, late bool, before, after string) api.RecordedChange {
		edits := []api.RecordedEdit{{Name: "db", What: "changed", Before: before, After: after}}
		return api.RecordedChange{Number: number, Cause: "kubernetes", Late: late, Edits: edits}
	}
	recorded := []api.RecordedChange{edit(10, false, "a", "b"), edit(11, false, "b", "c"), edit(12, true, "a", "c"), edit(20, true, "c", "d")}

	var got []uint64
	for _, c := range WithRecorded(api.ObjectHistory{Since: 20}, recorded).Earlier {
		got = append(got, c.Number)
	}
	if want := []uint64{20, 11, 10}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestRediscoveredDeletionOfALongPolicyIsNoChange(t *testing.T) {
	edits := []api.RecordedEdit{{Name: "db", What: "removed", Partial: true}}
	recorded := []api.RecordedChange{{Number: 10, Cause: "kubernetes", Edits: edits}, {Number: 11, Cause: "kubernetes", Late: true, Edits: edits}}
	if got := WithRecorded(api.ObjectHistory{Since: 11}, recorded).Earlier; len(got) != 1 || got[0].Number != 10 {
		t.Errorf("got %+v, want only the change 10", got)
	}
}

func TestLateEditIsListed(t *testing.T) {
	row := func(number uint64, cause, what, before, after string) api.RecordedChange {
		edits := []api.RecordedEdit{{Name: "db", What: what, Before: before, After: after}}
		return api.RecordedChange{Number: number, Cause: cause, Late: number == 20, Edits: edits}
	}
	created := row(10, "kubernetes", "created", "", "a")

	for name, recorded := range map[string][]api.RecordedChange{
		"a deletion after a rule expired": {created, row(0, "expiry", "expired", "rule", ""), row(20, "kubernetes", "removed", "a", "")},
		"a revert after a lost row":       {created, row(20, "kubernetes", "changed", "b", "a")},
	} {
		if got := WithRecorded(api.ObjectHistory{Since: 20}, recorded).Earlier; len(got) != 2 || got[0].Number != 20 {
			t.Errorf("%s: got %+v, want the changes 20 and 10", name, got)
		}
	}
}
