package observe

import (
	"log/slog"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/dataplane"
)

// testObserver returns an observer on a node without workloads.
func testObserver(now *time.Time) *Observer {
	cfg, log, index := &config.Config{}, slog.New(slog.DiscardHandler), identity.NewIndex("n1")
	ob := New(Options{Config: cfg, Log: log, Index: index, Now: func() time.Time { return *now },
		Dataplane: dataplane.New(dataplane.Options{Config: cfg, Log: log, Index: index})})
	ob.Connect(Hooks{Cluster: noRemoteEdges{}})
	return ob
}

type noRemoteEdges struct{ EdgeExchange }

func (noRemoteEdges) RemoteEdges() []flow.Edge { return nil }
