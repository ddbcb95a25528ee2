package observe_test

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const cronJob = `{apiVersion: batch/v1, kind: CronJob, metadata: {name: %s, namespace: shop},
  spec: {jobTemplate: {spec: {template: {metadata: {labels: {team: data}}, spec: {containers: [{name: c}]}}}}}}
---
`

// TestManualRuns verifies that only the manual first run of an existing CronJob raises no alert, and that review offers
// the connections of all.
func TestManualRuns(t *testing.T) {
	inventory, text := t.TempDir(), ""
	for _, name := range []string{"backup", "scheduled", "late", "imitated"} {
		text += fmt.Sprintf(cronJob, name)
	}
	if err := os.WriteFile(filepath.Join(inventory, "jobs.yaml"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	n := nodetest.Open(t, t.TempDir(), time.Now, func(c *config.Config) { c.InventoryDir, c.DefaultMode = inventory, policy.AlertMode })
	nodetest.Run(t, n.Observer.Run)
	jobs := []struct {
		service, job, team string
		age                time.Duration
	}{
		{"backup", "backup-manual", "data", 0},
		{"scheduled", "scheduled-29000000", "data", 0},
		{"late", "late-manual", "data", time.Hour},
		{"imitated", "imitated-manual", "other", 0},
		{"unknown", "unknown-manual", "data", 0},
	}
	for i, j := range jobs {
		addr := netip.AddrFrom4([4]byte{10, 88, 0, byte(10 + i)})
		n.Index.Upsert(identity.Workload{ID: j.job, Namespace: "shop", Name: j.job, Labels: identity.Labels{"job-name": j.job, "team": j.team},
			Service: identity.Service{Namespace: "shop", Name: j.service}, Addrs: []netip.Addr{addr}, Local: true, Source: identity.SourceCNI, Since: time.Now().Add(-j.age)})
		n.Observer.HandleRecord(j.job, flow.Record{Time: time.Now(), Event: flow.NewConnection, Direction: policy.Egress, Client: addr,
			Server: netip.MustParseAddr("198.51.100.7"), Protocol: identity.TCP, Port: 443, Verdict: policy.Alert, Count: 1})
	}
	wait.For(t, "an alert for all but the first job", func() error {
		n.Alerts.Work()
		var clients []string
		for _, a := range n.Alerts.List.List() {
			clients = append(clients, a.Client.Service)
		}
		if slices.Sort(clients); !slices.Equal(clients, []string{"shop/imitated", "shop/late", "shop/scheduled", "shop/unknown"}) {
			return fmt.Errorf("alerts for %q", clients)
		}
		return nil
	})
	if review, err := n.Observer.Review(t.Context()); err != nil || len(review.Alerted) != len(jobs) {
		t.Errorf("review %+v, %v", review, err)
	}
}
