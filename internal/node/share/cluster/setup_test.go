package cluster

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/alerting"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/netsetup"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env/envtest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/kubesync"
)

// testMember returns a member that has not joined, on a node without workloads.
func testMember(t *testing.T, name string) *Member {
	e := envtest.New(t, time.Now, func(c *config.Config) {
		c.Node, c.Cluster = name, &config.Cluster{Name: "test", Grace: time.Hour}
	})
	state, setup := desired.New(e), netsetup.New(e)
	dp := dataplane.New(e, hostnet.New(e), state, setup)
	observer := observe.New(e, state, setup, dp)
	alerts := alerting.NewPipeline(name)
	alerts.Dispatcher = alert.NewDispatcher(&alert.Judge{}, alerts.List, nil)
	c := New(e, alerts, state, setup, dp, observer, nil, kubesync.NewInventory(e, dp))

	observer.Connect(observe.Hooks{Cluster: c})
	state.Connect(desired.Hooks{
		Dataplane:  dp,
		Replicator: c,
		NodeSees:   dp.NodeSees,
		Edges:      observer.Edges,
		Overridden: c.kubernetes.Overridden,
		Applied:    func(*desired.Plan, time.Time, int) {},
	})
	return c
}
