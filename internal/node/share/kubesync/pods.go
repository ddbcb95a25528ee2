package kubesync

import (
	"maps"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

// podPrefix is followed by namespace/name in the IDs of the pods of the API server. The pods of other nodes are kept
// in the index only.
const podPrefix = "pod:"

// viewBatch is the number of changed pods after which a view is built. Building one takes temporary memory for each
// label of each changed pod.
const viewBatch = 4096

// ReplacePods implements [live.PodStreamer].
func (k *API) ReplacePods(read func(put func(*live.Object)) error) error {
	unlisted := make(map[string]struct{}, k.index.Count(identity.SourceKube))
	k.unlistedPods = unlisted
	for _, id := range k.orphans.allIDs(k.index) {
		unlisted[id] = struct{}{}
	}
	changedPods := 0
	err := read(func(o *live.Object) {
		delete(unlisted, o.Pod.ID)
		changed := k.record(o)
		if !changed {
			k.storeDigest(o)
			return
		}
		changedPods++
		if changedPods%viewBatch == 0 {
			k.index.View() // builds a view; see viewBatch
		}
	})
	if err == nil { // only a complete list shows which pods are gone
		for id := range unlisted {
			k.drop(live.Pods, strings.TrimPrefix(id, podPrefix))
			changedPods++
		}
	}
	k.unlistedPods = nil
	if err == nil || changedPods > 0 {
		k.restoredPods = nil
	}
	if changedPods > 0 {
		k.use(live.Pods)
	}
	return err
}

// KeepPod implements [live.PodCache].
func (k *API) KeepPod(digest string) bool {
	id, restored := k.restoredPods[digest]
	delete(k.unlistedPods, id)
	return restored
}

// storeDigest caches a pod of the first list whose digest was missing or outdated, so that the next start can keep it.
func (k *API) storeDigest(o *live.Object) {
	if k.restoredPods == nil || o.Digest == "" || o.Pod.Node == k.cfg.Node {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.storeLaterLocked(objectKey(o.Kind, o.Namespace, o.Name), o.Data)
}

// localPod returns the UID of a pod that the API server has on this node.
func (k *API) localPod(name string) (uid string, here bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	uid, here = k.localPods[name]
	return uid, here
}

// recordPod updates a pod in the index and reports whether it changed.
func (k *API) recordPod(o *live.Object) bool {
	name := o.Key()
	here := o.Pod.Node == k.cfg.Node
	uid, wasHere := k.localPod(name)
	if wasHere && !here {
		k.keepLabels(name)
	}
	changed := k.orphans.upsert(k.index, o.Pod)
	k.mu.Lock()
	if here {
		k.localPods[name] = o.UID
	} else {
		delete(k.localPods, name)
	}
	if delete(k.terminating, name); o.Leaving {
		k.terminating[name] = true
	}
	k.mu.Unlock()
	if here && !wasHere {
		k.announce(name)
	}
	recreated := here && uid != o.UID
	return changed || here != wasHere || recreated
}

// dropPod removes a pod from the index.
func (k *API) dropPod(name string) {
	if _, here := k.localPod(name); here {
		k.keepLabels(name)
		k.mu.Lock()
		delete(k.localPods, name)
		k.mu.Unlock()
		k.announce(name)
	}
	k.orphans.withdraw(k.index, podPrefix+name)
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.terminating, name)
}

// Terminating reports whether the pod of a workload is being deleted. Such a pod can be ready until it is killed.
func (k *API) Terminating(w *identity.Workload) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.terminating[w.Namespace+"/"+w.Name]
}

// keepLabels copies the labels and service of a deleted pod object to its workload, so that policies keep selecting it.
func (k *API) keepLabels(pod string) {
	w := k.dataplane.Find(pod)
	if w == nil {
		return
	}
	k.dataplane.Update(w, "labels", func(r *store.Workload) bool {
		indexed := k.index.View().Workload(w.ID())
		if indexed == nil {
			return false
		}
		r.Labels = nil
		r.RuntimeLabels = maps.Clone(indexed.Labels)
		r.Service = indexed.Service.Name
		r.ServiceAccount = indexed.ServiceAccount.String()
		return true
	})
}

// announce updates the identity of a workload whose pod object was added or deleted.
func (k *API) announce(pod string) {
	if w := k.dataplane.Find(pod); w != nil {
		k.dataplane.Announce(w)
	}
}

// KnowsPods reports whether the API server delivers the changes of pods.
func (k *API) KnowsPods() bool {
	return k != nil && k.source != nil && !k.isCutOff() && !k.source.Refused(live.Pods)
}
