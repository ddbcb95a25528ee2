package kubesync

import (
	"maps"
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

// orphans are the pods of other nodes whose Node object was deleted. Kubernetes deletes them about a minute later, but
// their addresses can be reused before that, so they are kept out of the index. If the daemon of such a node still
// answers, its workloads are known by gossip.
type orphans struct {
	mu   sync.Mutex                   // also orders the changes of pods in the index
	pods map[string]identity.Workload // by ID
}

// upsert updates a pod in the index unless it is an orphan, and reports whether it may have changed.
func (o *orphans) upsert(index *identity.Index, pod identity.Workload) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if old, isOrphan := o.pods[pod.ID]; isOrphan && old.Node == pod.Node {
		o.pods[pod.ID] = pod
		return true
	}
	delete(o.pods, pod.ID)
	return index.Upsert(pod)
}

// withdraw removes a pod that was deleted.
func (o *orphans) withdraw(index *identity.Index, id string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.pods, id)
	index.Withdraw(id, identity.SourceKube)
}

// take moves the pods of a deleted node out of the index.
func (o *orphans) take(index *identity.Index, node string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, w := range index.View().Workloads {
		if w.Node == node && w.Source == identity.SourceKube {
			pod := *w
			pod.Resolvers = nil // the view has them from the pod's node
			o.pods[pod.ID] = pod
			index.Withdraw(pod.ID, identity.SourceKube)
		}
	}
}

// giveBack returns the remaining pods of a node that has registered again.
func (o *orphans) giveBack(index *identity.Index, node string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for id, pod := range o.pods {
		if pod.Node == node {
			delete(o.pods, id)
			index.Upsert(pod)
		}
	}
}

// allIDs returns the IDs of the pods of the API server, including the orphans.
func (o *orphans) allIDs(index *identity.Index) []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.AppendSeq(index.IDs(identity.SourceKube), maps.Keys(o.pods))
}

// NodesChanged returns a channel that receives a value after a Node object has changed. It has one reader.
func (k *API) NodesChanged() <-chan struct{} {
	if k == nil {
		return nil
	}
	return k.nodesChanged
}

// MachineOf returns [live.Object].Machine of a node, or "" if it has no Node object.
func (k *API) MachineOf(node string) string {
	if k == nil {
		return ""
	}
	if o := k.object(live.Nodes, "", node); o != nil {
		return o.Node.machine
	}
	return ""
}

// NodeEnded is like [API.RemovesNode], but a node has not ended while it has a ready pod: a disruption budget can delay its
// removal for days. A drain leaves the pods of DaemonSets alone, so they do not count.
func (k *API) NodeEnded(name string) bool {
	if !k.RemovesNode(name) {
		return false
	}
	view := k.index.View()
	return !slices.ContainsFunc(view.Workloads, func(w *identity.Workload) bool {
		if w.Node != name || w.HostNetwork || !w.IsRunning() || w.Unready || w.Labels["pod-template-generation"] != "" {
			return false
		}
		return view.Workload(podPrefix+live.Key(w.Namespace, w.Name)) != nil
	})
}

// DeletedPod reports whether a workload that another node has announced is a pod that Kubernetes no longer has there.
func (k *API) DeletedPod(view *identity.View, w *identity.Workload) bool {
	// A container that Kubernetes does not manage is in the namespace default, and has no service account.
	isPod := w.Namespace != "default" || w.ServiceAccount != (identity.Account{})
	if k == nil || !isPod || view.Partial {
		return false
	}
	pod := view.Workload(podPrefix + live.Key(w.Namespace, w.Name))
	return (pod == nil || pod.Node != w.Node) && !k.isCutOff()
}
