package kubesync

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

// publish updates the index after a change of objects of a kind. versions are the old and new versions of the one
// object that changed, and nil where there is none. Without versions, any object may have changed.
func (in *Inventory) publish(kind live.Kind, versions ...*knownObject) {
	if kind == live.Pods { // recordPod and dropPod have updated the index
		return
	}
	if kind == live.Namespaces || len(versions) == 0 {
		in.updateIndex()
		return
	}
	in.publishing.Lock()
	defer in.publishing.Unlock()
	for _, o := range versions {
		switch {
		case o == nil: // the object was created or deleted
		case kind == live.Nodes:
			in.publishNode(o.Name)
		default:
			name := identity.Service{Namespace: o.Namespace, Name: o.Name}
			if kind == live.EndpointSlices {
				name.Name = o.Endpoints.Service
			}
			in.index.SetService(name, in.service(name))
		}
	}
}

// node returns a node of the API server or else of the inventory or the members, or nil.
func (in *Inventory) node(name string) *identity.NodeInfo {
	if in.kubernetes != nil {
		if o := in.kubernetes.object(live.Nodes, "", name); o != nil {
			return &o.Node.NodeInfo
		}
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if n, known := in.nodesLocked()[name]; known {
		return &n
	}
	return nil
}

// service returns a Service of the API server or else of the inventory, with its endpoints, or nil.
func (in *Inventory) service(name identity.Service) *identity.KubeService {
	s, known := in.listedService(name)
	if o := in.kubernetes.object(live.Services, name.Namespace, name.Name); o != nil {
		s = *o.Service
		known = true
	}
	if !known {
		return nil
	}
	if len(s.Selector) == 0 {
		if list, found := in.kubernetes.endpoints(name); found {
			s.Endpoints = list
		}
	}
	return &s
}

func (in *Inventory) listedService(name identity.Service) (identity.KubeService, bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, s := range in.merged.services {
		if s.Namespace == name.Namespace && s.Name == name.Name {
			return s, true
		}
	}
	return identity.KubeService{}, false
}

// object returns a known object other than a pod or a policy, or nil.
func (k *API) object(kind live.Kind, namespace, name string) *knownObject {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.objects[objectKey(kind, namespace, name)]
}

// endpoints returns the endpoints in the EndpointSlices of a Service, and whether it has any slice.
func (k *API) endpoints(service identity.Service) (list []identity.Endpoint, found bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	var keys []string
	for key, o := range k.objects {
		if o.Kind == live.EndpointSlices && o.Namespace == service.Namespace && o.Endpoints.Service == service.Name {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	for _, key := range keys {
		list = append(list, k.objects[key].Endpoints.List...)
	}
	return list, len(keys) > 0
}
