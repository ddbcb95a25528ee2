package dataplane_test

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
)

func init() {
	dataplane.NewTestManager = func(t *testing.T) *dataplane.Manager { return nodetest.Create(t, t.TempDir(), time.Now).Dataplane }
}
