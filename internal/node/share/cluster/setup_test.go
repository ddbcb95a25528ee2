package cluster_test

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/cluster"
)

func init() {
	cluster.NewTestMember = func(t *testing.T, name string) *cluster.Member {
		return nodetest.Open(t, t.TempDir(), time.Now, func(c *config.Config) {
			c.Node, c.Cluster = name, &config.Cluster{Name: "test", Grace: time.Hour}
		}).Cluster
	}
}
