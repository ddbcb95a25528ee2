package kube

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// namespaceNameLabel is set on every namespace by Kubernetes itself (NamespaceDefaultLabelName).
const namespaceNameLabel = corev1.LabelMetadataName

// defaultServiceAccount is the service account that Kubernetes gives to a pod whose manifest names none.
const defaultServiceAccount = "default"

// Inventory describes a cluster as its manifests do. Workloads[i] is the identity of Pods[i]. Pods, Workloads and
// Services are sorted by namespace and name.
type Inventory struct {
	Workloads  []identity.Workload
	Pods       []corev1.Pod
	Services   []identity.KubeService
	Namespaces map[string]identity.Labels // all namespaces that occur; kubernetes.io/metadata.name is always set
	Nodes      map[string]identity.NodeInfo
	Endpoints  map[string][]identity.Endpoint // by namespace/name of the Service, which may be in another file
	Policies   []Document                     // policies of every kind, in the order of the files
	Notes      []string                       // skipped or replaced objects, each with file:line and the reason
	Unread     []Unread                       // the kinds that were skipped, in the order of the files

	controllers map[string]controller // the controllers whose pods [Inventory.Complete] creates
	needsAddr   map[string]bool       // the Services to which [Inventory.Complete] assigns an address
}

// Unread is a kind of object that was skipped.
type Unread struct {
	Group  string // API group; empty for the core group
	Kind   string
	Count  int
	Policy bool // the kind is a network policy of another engine
}

// Document is one policy document, unparsed.
type Document struct {
	Kind string // "NetworkPolicy", "Policy", ...
	Name string // namespace/name, or the parts of it that the document has
	File string
	Line int    // the line of File at which Text begins, starting at 1
	Text string // YAML as written; an item of a List is reformatted
}

// Relabel derives the service of every workload again, with a label order other than the default.
func (inv *Inventory) Relabel(order []string) {
	for i := range inv.Workloads {
		w := &inv.Workloads[i]
		w.Service = identity.ServiceOfPod(w.Namespace, w.Name, owner(&inv.Pods[i]), w.Labels, order)
	}
}

// finish sorts the inventory and derives the workloads from the pods.
func (inv *Inventory) finish() {
	byName := func(a, b corev1.Pod) int {
		return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Name, b.Name))
	}
	slices.SortFunc(inv.Pods, byName)
	slices.SortFunc(inv.Services, func(a, b identity.KubeService) int {
		return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Name, b.Name))
	})
	for i := range inv.Pods {
		ns := inv.Pods[i].Namespace
		if inv.Namespaces[ns] == nil {
			inv.Namespaces[ns] = namespaceLabels(ns, nil)
		}
		w := workload(&inv.Pods[i], inv.Namespaces[ns])
		w.ServiceAccount = cmp.Or(w.ServiceAccount, identity.AccountNamed(defaultServiceAccount))
		inv.Workloads = append(inv.Workloads, w)
	}
}

// addPods adds pods and keeps the workloads of the existing ones unchanged.
func (inv *Inventory) addPods(pods []corev1.Pod) {
	if len(pods) == 0 {
		return
	}
	existing := map[string]identity.Workload{}
	for _, w := range inv.Workloads {
		existing[w.Namespace+"/"+w.Name] = w
	}
	inv.Pods = append(inv.Pods, pods...)
	inv.Workloads = nil
	inv.finish()
	for i, w := range inv.Workloads {
		if old, known := existing[w.Namespace+"/"+w.Name]; known {
			inv.Workloads[i] = old
		}
	}
}

func namespaceLabels(name string, l map[string]string) identity.Labels {
	out := identity.Labels{}
	maps.Copy(out, l)
	out[namespaceNameLabel] = name
	return out
}
