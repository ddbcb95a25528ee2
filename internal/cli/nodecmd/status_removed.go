package nodecmd

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/clusterconn"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

const (
	// holderWait limits the wait for the holders, whose nodes may be unreachable.
	holderWait = 5 * time.Second
	// maxChecks limits the holders that are asked at a time.
	maxChecks = 32
)

// findRemovedRules corrects a status for the nodes whose rules the emergency switch has removed. No daemon knows of that,
// so it asks the holders of the nodes that are down. The workloads of a node without an answer stay unconfirmed.
func (a *app) findRemovedRules(ctx context.Context, s *api.Status) {
	if a.Kube == nil || len(s.Down) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, holderWait)
	defer cancel()
	namespace, pods, _ := a.Kube.Holders(ctx)

	outcomes := make([]downtime.Outcome, len(s.Down))
	slots := make(chan struct{}, maxChecks)
	var running sync.WaitGroup
	for i, n := range s.Down {
		if pods[n.Node] == "" {
			continue
		}
		slots <- struct{}{}
		running.Go(func() {
			if output, err := a.Kube.Exec(ctx, namespace, pods[n.Node], clusterconn.CleanupContainer, "bulkheadd", "switch", "--check"); err == nil {
				_ = json.Unmarshal(output, &outcomes[i])
			}
			<-slots
		})
	}
	running.Wait()
	countRemovedRules(s, outcomes)
}

// countRemovedRules applies an outcome for each node that is down.
func countRemovedRules(s *api.Status, outcomes []downtime.Outcome) {
	for i, o := range outcomes {
		if o.Removal == nil {
			continue
		}
		n := &s.Down[i]
		n.Effect = fmt.Sprintf("%s removed the rules of its %s with the emergency switch at %s, and only that daemon can restore them",
			quote.Text(o.Removal.Who), cli.Plural(n.Workloads, "workload", "workloads"), cli.Date(o.Removal.Time))
		if moved := min(n.Workloads, s.Protection[api.ProtectionUnconfirmed]); moved > 0 {
			s.Protection[api.ProtectionUnconfirmed] -= moved
			s.Protection[api.ProtectionNone] += moved
		}
	}
}
