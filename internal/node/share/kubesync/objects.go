package kubesync

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

// Put adds or updates an object.
func (k *API) Put(o *live.Object) {
	if o.Kind == live.Namespaces {
		k.enqueue(map[string]*live.Object{objectKey(o.Kind, "", o.Name): o})
	}
	if o.Kind.HoldsPolicies() {
		k.putPolicy(o)
		return
	}
	old := k.object(o.Kind, o.Namespace, o.Name)
	changed := k.record(o)
	if changed {
		k.use(o.Kind, old, k.object(o.Kind, o.Namespace, o.Name))
	}
}

// Delete removes an object.
func (k *API) Delete(kind live.Kind, namespace, name string) {
	if kind == live.Namespaces {
		k.enqueue(map[string]*live.Object{objectKey(kind, "", name): nil})
	}
	if kind.HoldsPolicies() {
		k.queue(map[string]*live.Object{objectKey(kind, namespace, name): nil})
	} else {
		old := k.object(kind, namespace, name)
		k.drop(kind, live.Key(namespace, name))
		k.use(kind, old)
	}
}

// Replace replaces all objects of a kind other than pods.
func (k *API) Replace(kind live.Kind, all []*live.Object) {
	if kind == live.Namespaces {
		k.queueNamespaces(all)
	}
	listed := make(map[string]*live.Object, len(all))
	for _, o := range all {
		listed[objectKey(kind, o.Namespace, o.Name)] = o
	}
	if kind.HoldsPolicies() {
		for _, key := range k.knownPolicies(kind) {
			if listed[key] == nil {
				listed[key] = nil // queues its deletion
			}
		}
		k.queue(listed)
		for _, o := range all {
			k.recordNative(o)
		}
		return
	}
	changed := false
	for _, name := range k.namesOf(kind) {
		if listed[string(kind)+"/"+name] == nil {
			k.drop(kind, name)
			changed = true
		}
	}
	for _, o := range all {
		updated := k.record(o)
		changed = changed || updated
	}
	if changed {
		k.use(kind)
	}
}

// record keeps a pod in the index and any other object in k.objects. It reports whether the object changed, and if so
// queues it for the cache.
func (k *API) record(o *live.Object) bool {
	key := objectKey(o.Kind, o.Namespace, o.Name)
	if o.Kind == live.Pods {
		changed := k.recordPod(o)
		if !changed {
			return false
		}
	}
	if o.Kind == live.Nodes {
		k.orphans.giveBack(k.index, o.Name)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if o.Kind != live.Pods {
		known := newKnownObject(o)
		if old := k.objects[key]; old != nil && old.digest == known.digest {
			return false
		}
		k.objects[key] = known
		k.noteLocked(key, o.Wrong)
	}
	k.storeLaterLocked(key, o.Data)
	return true
}

// drop forgets an object.
func (k *API) drop(kind live.Kind, name string) {
	if kind == live.Pods {
		k.dropPod(name)
	}
	if kind == live.Nodes && name != k.cfg.Node {
		k.orphans.take(k.index, name)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	key := string(kind) + "/" + name
	k.storeLaterLocked(key, nil)
	delete(k.objects, key)
	delete(k.problems, key)
}

// noteLocked records the error of an object for the status, or clears it if err is nil.
func (k *API) noteLocked(key string, err error) {
	delete(k.problems, key)
	if err != nil {
		k.problems[key] = err.Error()
	}
}

// namesOf lists the known objects of a kind other than pods.
func (k *API) namesOf(kind live.Kind) []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	var out []string
	for key := range k.objects {
		if name, ok := strings.CutPrefix(key, string(kind)+"/"); ok {
			out = append(out, name)
		}
	}
	return out
}

// use applies changed objects to the index and the workloads. versions are the old and the new version of the object if
// only one has changed; see [Inventory.publish].
func (k *API) use(kind live.Kind, versions ...*knownObject) {
	k.inventory.publish(kind, versions...)
	k.mu.Lock()
	k.notifyLocked()
	k.lintWithinLocked(lintLater)
	k.mu.Unlock()
	k.dataplane.ReconcilePeers(string(kind))
	if kind == live.Nodes {
		routine.Wake(k.nodesChanged)
	}
}

// describe adds the namespaces, nodes and Services of the API server to the given maps.
func (k *API) describe(namespaces map[string]identity.Labels, nodes map[string]identity.NodeInfo,
	services map[string]identity.KubeService) {
	if k == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	endpointsByService := map[string][]identity.Endpoint{}
	for _, key := range slices.Sorted(maps.Keys(k.objects)) {
		switch o := k.objects[key]; o.Kind {
		case live.Namespaces:
			namespaces[o.Name] = o.Labels
		case live.Nodes:
			nodes[o.Name] = o.Node.NodeInfo
		case live.Services:
			services[live.Key(o.Namespace, o.Name)] = *o.Service
		case live.EndpointSlices:
			key := live.Key(o.Namespace, o.Endpoints.Service)
			endpointsByService[key] = append(endpointsByService[key], o.Endpoints.List...)
		}
	}
	for key, list := range endpointsByService {
		if s, known := services[key]; known && len(s.Selector) == 0 {
			s.Endpoints = list
			services[key] = s
		}
	}
}

// RemovedNode reports whether the API server has the Node object of this node but not of the other.
func (k *API) RemovedNode(this, other string) bool {
	if k == nil {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.objects[objectKey(live.Nodes, "", this)] != nil && k.objects[objectKey(live.Nodes, "", other)] == nil
}

// RemovesNode reports whether Kubernetes has deleted a node, or is about to. While the API server is unreachable, a node
// without an object may be a new one instead.
func (k *API) RemovesNode(name string) bool {
	if k == nil {
		return false
	}
	if o := k.object(live.Nodes, "", name); o != nil {
		return o.Node.leaving
	}
	return k.RemovedNode(k.cfg.Node, name) && !k.isCutOff()
}

// isCutOff reports whether the last request to the API server has failed, so that the known objects may be outdated.
func (k *API) isCutOff() bool {
	s := k.source.Status()
	return s.Asked && !s.Reached
}

// NodeCreated returns when a Node object was created, or zero if there is none.
func (k *API) NodeCreated(name string) time.Time {
	if k == nil {
		return time.Time{}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if o := k.objects[objectKey(live.Nodes, "", name)]; o != nil {
		return o.Made
	}
	return time.Time{}
}
