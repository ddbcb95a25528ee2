//go:build !race

package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

func TestLimitIsReportedBeforeCallsAreDropped(t *testing.T) {
	c := testMember(t, "n1")
	c.Cluster = &gossip.Cluster{State: gossip.NewState(gossip.StateConfig{Node: "n1", Key: keyNumber(1), Now: time.Now})}
	archive := func(from, to uint16) string {
		for port := from; port < to; port++ {
			c.observer.Merge([]flow.Edge{{Key: flow.Key{Protocol: identity.TCP, Port: port}, Last: time.Now()}})
		}
		c.warnIfNearlyFull()
		return fmt.Sprint(c.health.Problems())
	}
	if got := archive(0, 52_000); strings.Contains(got, "limit") {
		t.Errorf("at 79 %%: %s, want no warning", got)
	}
	if got := archive(52_000, 53_000); !strings.Contains(got, "the archived calls have reached 80 % of their limit") {
		t.Errorf("at 81 %%: %s, want a warning", got)
	}
	if gaps := c.observer.CapacityGaps(); len(gaps) > 0 {
		t.Errorf("previews are incomplete already: %v", gaps)
	}
}
