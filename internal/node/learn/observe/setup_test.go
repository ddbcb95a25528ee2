package observe

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/netsetup"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env/envtest"
)

// testObserver returns the observer of a single node without workloads.
func testObserver(t *testing.T, now *time.Time) *Observer {
	e := envtest.New(t, func() time.Time { return *now })
	state, setup := desired.New(e), netsetup.New(e)
	ob := New(e, state, setup, dataplane.New(e, hostnet.New(e), state, setup))
	ob.Connect(Hooks{Cluster: singleNode{}})
	return ob
}

type singleNode struct{ EdgeExchange }

func (singleNode) RemoteEdges() []flow.Edge { return nil }
