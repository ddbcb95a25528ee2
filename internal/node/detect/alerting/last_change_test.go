package alerting

import (
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
)

func TestAdviseUndos(t *testing.T) {
	for _, c := range []struct {
		name    string
		changes []*lastChange
		want    []uint64
	}{
		{"one change has the name", []*lastChange{{name: "later", number: 8}, {name: "noon", number: 7}}, []uint64{7}},
		{"two have it", []*lastChange{{name: "noon", number: 8}, {name: "noon", number: 7}}, nil},
	} {
		list := []alert.Alert{{Details: &alert.Details{Edges: []alert.Edge{{Until: "noon", Change: "noon"}}}}}
		adviseUndos(c.changes, list)
		var got []uint64
		for _, a := range list[0].Details.Advice {
			got = append(got, a.Change)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: advises undoing %v, want %v", c.name, got, c.want)
		}
	}
}
