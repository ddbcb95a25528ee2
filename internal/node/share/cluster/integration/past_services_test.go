package integration

import (
	"maps"
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// The job makes no call, so no edge carries its labels.
func TestNewNodeKnowsStoppedService(t *testing.T) {
	simulate(t, func(p *pool) {
		job := identity.Service{Namespace: "shop", Name: "backup"}
		knowsJob := func(m *machine) bool { return m.Index.Remembered(job) != nil }

		first := p.join(p.next())
		first.Index.Upsert(identity.Workload{
			ID: "backup", Namespace: "shop", Name: "backup-1", Labels: identity.Labels{"app": "backup", "tier": "batch"},
			Addrs: []netip.Addr{netip.MustParseAddr("203.0.113.1")}, Local: true, Source: identity.SourceCNI, Since: time.Now(),
		})
		first.Cluster.WorkloadChanged("backup")
		p.await("the job is known", time.Minute, knowsJob)
		p.kill(first)
		time.Sleep(10 * time.Minute)

		second := p.join(p.next())
		time.Sleep(time.Minute)
		want := p.stable[0].Index.Remembered(job)
		if got := second.Index.Remembered(job); got == nil || !maps.Equal(got.Labels, want.Labels) || !got.Last.Equal(want.Last) {
			t.Fatalf("the new node remembers %+v, want %+v", got, want)
		}

		second.Index.Forget([]identity.Service{job})
		time.Sleep(10 * time.Minute)
		if knowsJob(second) {
			t.Error("a pruned job has returned from another node")
		}
	})
}
