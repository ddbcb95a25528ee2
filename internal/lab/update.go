package lab

import (
	"fmt"
	"path/filepath"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
	"github.com/bulkhead-firewall/bulkhead/kube"
)

// Update replaces the lab's pod, Service and EndpointSlice objects, as a change in the Kubernetes API would. The Service
// proxy has the change when Update returns, and the daemons read it shortly afterward. It starts and stops no pod: use
// [Lab.Attach] and [Lab.Detach], with pods that Up was given.
func (l *Lab) Update(manifests string) error {
	inv, err := kube.ParseManifests("manifests", []byte(manifests))
	if err != nil {
		return err
	}
	p := &planner{state: l.State, inv: inv, byName: map[string]*Pod{}}
	for _, pod := range l.Pods {
		p.byName[pod.String()] = pod
	}
	if err := l.change(p.vips); err != nil {
		return err
	}
	for _, n := range l.Nodes {
		if err := l.writeInventory(n, inv, true); err != nil {
			return fmt.Errorf("node %s: %w", n.Name, err)
		}
	}
	return l.serve()
}

// writeInventory replaces a node's inventory. With allPods, it includes the pods that the node also learns by gossip.
func (s *State) writeInventory(n *Node, inv *kube.Inventory, allPods bool) error {
	text, err := s.inventory(n, inv, allPods)
	if err != nil {
		return err
	}
	return atomicfile.Options{NoSync: true}.Write(filepath.Join(n.Dir, "inventory", "lab.json"), text, 0o644)
}

// endpointSlices writes the endpoints of a Service back as manifests, one for each endpoint.
func endpointSlices(svc identity.KubeService) (out []any) {
	type object = map[string]any
	for i, e := range svc.Endpoints {
		family := "IPv4"
		if e.Addr.Is6() {
			family = "IPv6"
		}
		out = append(out, object{
			"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": family,
			"metadata":  object{"namespace": svc.Namespace, "name": fmt.Sprintf("%s-%d", svc.Name, i), "labels": object{"kubernetes.io/service-name": svc.Name}},
			"endpoints": []object{{"addresses": []string{e.Addr.String()}}},
			"ports":     []object{{"name": e.PortName, "protocol": e.Protocol.String(), "port": e.Port}},
		})
	}
	return out
}
