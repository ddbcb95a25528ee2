package query_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	_ "github.com/bulkhead-firewall/bulkhead/internal/testkit/bubbles"
)

// TestListOfEndingQuarantine covers rules that still cut a workload off although no order asks for that.
func TestListOfEndingQuarantine(t *testing.T) {
	for _, tt := range []struct {
		name       string
		noResponse bool
		lasts      time.Duration
		rows       int
		reason     string
	}{
		{"a response", false, time.Hour, 1, "why"},
		{"it is ending", true, time.Second, 0, ""},
		{"its rules stay", true, time.Hour, 1, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			now := time.Now()
			n := nodetest.New(t, t.TempDir(), &now)
			n.Protection.Connect(func() state.Report {
				var rules state.Rules
				if time.Since(now) < tt.lasts {
					rules = state.Rules{Quarantine: "why", NoResponse: tt.noResponse}
				}
				return state.Report{Orders: true, Workloads: map[string]state.Rules{"shop/web-1": rules}}
			})
			out, err := n.Query.Quarantines(t.Context())
			if list := out.Quarantines; err != nil || len(list) != tt.rows || tt.rows > 0 && list[0].Reason != tt.reason {
				t.Errorf("%s: got %+v, %v; want %d rows with the reason %q", tt.name, list, err, tt.rows, tt.reason)
			}
		})
	}
}
