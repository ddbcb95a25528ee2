package kubesync

import (
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestKeptChangesAreListedOnce(t *testing.T) {
	deletion := func(second int64, names ...string) api.ObjectChange {
		c := api.ObjectChange{Number: uint64(second), Time: time.Unix(second, 0)}
		for _, name := range names {
			c.Policies = append(c.Policies, api.PolicyEdit{PolicyName: api.PolicyName{Name: name}, Before: "text", Removed: true})
		}
		return c
	}
	var got []uint64
	for _, c := range withoutRepeats([]api.ObjectChange{
		deletion(101, "web"), // one node has seen the change 100 in two parts
		deletion(100, "db", "web"),
		deletion(102, "cache"),
		deletion(103, "cache"), // another has seen this deletion a second later
		deletion(200, "cache"),
	}) {
		got = append(got, c.Number)
	}
	if want := []uint64{200, 102, 100}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
