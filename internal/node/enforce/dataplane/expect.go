package dataplane

import (
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// Expect publishes the identity of a workload that is about to be added, so that the first rules of other workloads
// include it. done withdraws the identity unless the workload was added.
func (dp *Manager) Expect(r store.Workload) (done func()) {
	ifAbsent := func(do func()) {
		dp.attaching.Lock()
		defer dp.attaching.Unlock()
		if dp.lookup(r.ID) == nil {
			do()
		}
	}
	ifAbsent(func() {
		inInventory, inAPI := dp.hooks.Listed(resolve.PodKey(r.Namespace, r.Name))
		expected := &workload{dp: dp, record: r}
		dp.index.Upsert(expected.identity(inInventory, inAPI))
	})
	return func() {
		ifAbsent(func() {
			dp.index.Withdraw(r.ID, identity.SourceCNI)
			dp.ReconcilePeers("workload not added")
		})
	}
}
