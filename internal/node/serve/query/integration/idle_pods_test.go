package query_test

import (
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
)

func TestCompletedPod(t *testing.T) {
	now := time.Now()
	d := nodetest.New(t, t.TempDir(), &now)
	job := identity.Service{Namespace: "shop", Name: "backup"}
	d.Index.Upsert(identity.Workload{ID: "pod:shop/backup-1", Namespace: "shop", Name: "backup-1", Service: job, Node: "node2", Source: identity.SourceKube})

	workloads, err := d.Query.Workloads(t.Context())
	i := slices.IndexFunc(workloads, func(w api.Workload) bool { return w.Name == "backup-1" })
	if err != nil || i < 0 || workloads[i].Protection != (api.Protection{}) {
		t.Errorf("got %+v, %v; want backup-1 without a protection status", workloads, err)
	}
	modes, err := d.Query.Modes(t.Context())
	i = slices.IndexFunc(modes, func(m api.ServiceMode) bool { return m.Service == job.String() })
	if err != nil || i < 0 || modes[i].Workloads != 0 {
		t.Errorf("got %+v, %v; want %s with 0 workloads", modes, err, job)
	}
}
