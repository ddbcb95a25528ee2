package kubesync

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestRetainedChangesAreListedOnce(t *testing.T) {
	deletion := func(second int64, names ...string) api.ObjectChange {
		c := api.ObjectChange{Number: uint64(second), Time: time.Unix(second, 0)}
		for _, name := range names {
			c.Policies = append(c.Policies, api.PolicyEdit{PolicyName: api.PolicyName{Name: name}, Before: "text", Removed: true})
		}
		return c
	}
	got := formatChanges(withoutRepeats([]api.ObjectChange{
		deletion(101, "web"), // one node has seen the change 100 in two parts
		deletion(100, "db", "web"),
		deletion(102, "cache"),
		deletion(103, "cache"), // another has seen this deletion a second later
		deletion(200, "cache"),
		deletion(300, "api", "dns"),
		deletion(301, "dns", "mail"), // two nodes have ended a change at different edits
	}))
	if want := "100:db,web 102:cache 200:cache 300:api,dns 301:mail"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
