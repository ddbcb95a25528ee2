package kubesync

import (
	"context"
	"errors"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

// routineStore caches objects in the store until ctx ends.
func (k *API) routineStore(ctx context.Context) {
	for {
		select {
		case <-aligned.Tick(apiStoreEvery):
			k.save()
		case <-k.batchFull:
			k.save()
		case <-ctx.Done():
			k.save()
			return
		}
	}
}

// storeLaterLocked queues an object for the cache. Nil data deletes it.
func (k *API) storeLaterLocked(key string, data []byte) {
	k.unstored[key] = data
	if len(k.unstored) == apiStoreBatch { // wake only once per batch; after a failed write, the timer retries
		routine.Wake(k.batchFull)
	}
}

// save writes changed objects. On failure they stay pending.
func (k *API) save() {
	partial := k.dataplane.Coverage() == dataplane.Partial
	k.mu.Lock()
	list := k.unstored
	k.unstored = map[string][]byte{}
	k.mu.Unlock()
	if len(list) == 0 && partial == k.partialCache {
		return
	}
	err := k.putObjects(list, partial)
	k.health.WarnIf("kubernetes store", err != nil,
		"the Kubernetes cache is not stored, so a restart during an API outage would use stale objects: %v", err)
	if err != nil {
		k.mu.Lock()
		for key, data := range list {
			if _, newer := k.unstored[key]; !newer {
				k.unstored[key] = data
			}
		}
		k.mu.Unlock()
	}
}

// Restore loads cached objects into the index and adds cached policies to byRef.
func (k *API) Restore(byRef map[store.PolicyRef]desired.Policy) error {
	if k == nil {
		return nil
	}
	var policies []*live.Object
	pods := 0
	k.restoredPods = map[string]string{}
	err := k.store.Objects(func(key string, data []byte) {
		kind, _, _ := strings.Cut(key, "/")
		o, err := live.Restore(live.Kind(kind), append([]byte{}, data...), k.cfg.LabelOrder)
		switch {
		case err != nil:
			k.log.Error("object of the Kubernetes API lost until it is read again", "object", key, "err", err)
		case o.Kind.HoldsPolicies():
			policies = append(policies, o)
		default:
			if o.Kind == live.Pods {
				k.beforeRestoredPod(pods)
				pods++
				if o.Digest != "" && o.Pod.Node != k.cfg.Node { // the daemon keeps more of its own pods, such as the UID
					k.restoredPods[o.Digest] = o.Pod.ID
				}
			}
			if o.Kind == live.Namespaces {
				k.desired.SetNamespaceQuarantines(o.Name, o.Quarantines)
			}
			k.record(o)
			clear(k.unstored) // record has queued the object for the cache, but it is stored already
		}
	})
	k.restorePolicies(byRef, policies)
	return errors.Join(err, k.restoreCoverage())
}

// beforeRestoredPod is called before each pod is restored, to limit temporary memory. Before the first pod it publishes
// the labels of the Namespaces, which precede pods in the store. Publishing them later would make the index copy every pod.
func (k *API) beforeRestoredPod(number int) {
	if number == 0 {
		namespaces := map[string]identity.Labels{}
		k.describe(namespaces, map[string]identity.NodeInfo{}, map[string]identity.KubeService{})
		k.index.SetNamespaceLabels(namespaces)
	} else if number%viewBatch == 0 {
		k.index.View() // builds a view; see viewBatch
	}
}
