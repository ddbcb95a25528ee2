package observe_test

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
)

func init() {
	observe.NewTestObserver = func(t *testing.T, now *time.Time) *observe.Observer {
		return nodetest.Create(t, t.TempDir(), func() time.Time { return *now }).Observer
	}
}
