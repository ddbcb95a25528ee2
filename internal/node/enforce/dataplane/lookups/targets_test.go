package lookups

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/aliases"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/monitor"
)

// slowWorkload never gets the targets that its Watcher wants.
type slowWorkload struct {
	monitor.Workload
	Owner
	scheduled int
}

func (w *slowWorkload) Reconcile() { w.scheduled++ }

func (*slowWorkload) Spec() firewall.Spec {
	return firewall.Spec{Queries: firewall.QueryFilter{Allowed: &ruleset.QueryMatcher{}, Aliases: &ruleset.QueryMatcher{}}}
}

func TestWaitsForAliasesDoNotAddUp(t *testing.T) {
	workload := &slowWorkload{}
	w := &Watcher{scope: monitor.Scope{Workload: workload}, aliases: &aliases.Table{}, owner: workload}
	waits := 0
	for range 4 {
		w.FollowAliases(func() bool {
			waits++
			return waits == 1
		})
	}
	if waits != 2 || workload.scheduled != 2 {
		t.Errorf("got %d waits and %d reloads in the background, want 2 of each", waits, workload.scheduled)
	}
}
