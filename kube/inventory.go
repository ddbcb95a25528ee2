package kube

import (
	"cmp"
	"fmt"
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
	had := map[string]identity.Workload{}
	for _, w := range inv.Workloads {
		had[w.Namespace+"/"+w.Name] = w
	}
	inv.Pods = append(inv.Pods, pods...)
	inv.Workloads = nil
	inv.finish()
	for i, w := range inv.Workloads {
		if old, known := had[w.Namespace+"/"+w.Name]; known {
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

// workload returns the identity of a validated pod. A terminated pod gets no address, because the address in its status
// may already belong to another pod.
func workload(p *corev1.Pod, ns identity.Labels) identity.Workload {
	w := identity.Workload{
		ID:              "inventory:" + p.Namespace + "/" + p.Name,
		Namespace:       p.Namespace,
		Name:            p.Name,
		Node:            p.Spec.NodeName,
		Labels:          identity.Labels(p.Labels),
		NamespaceLabels: ns,
		Service:         identity.ServiceOfPod(p.Namespace, p.Name, owner(p), identity.Labels(p.Labels), nil),
		ServiceAccount:  identity.AccountNamed(cmp.Or(p.Spec.ServiceAccountName, p.Spec.DeprecatedServiceAccount)),
		HostNetwork:     p.Spec.HostNetwork,
		Operated:        isOperator(owner(p).Kind),
		Unready:         slices.ContainsFunc(p.Status.Conditions, notReady),
		Source:          identity.SourceInventory,
	}
	w.Ports, w.HostPorts = containerPorts(p)
	if w.Labels == nil {
		w.Labels = identity.Labels{}
	}
	if p.Status.StartTime != nil {
		w.Since = p.Status.StartTime.Time
	}
	if p.Status.Phase != corev1.PodSucceeded && p.Status.Phase != corev1.PodFailed {
		w.Addrs = podAddrs(p)
	}
	return w
}

func notReady(c corev1.PodCondition) bool {
	return c.Type == corev1.PodReady && c.Status != corev1.ConditionTrue
}

// containerPorts lists the ports of containers and sidecars (init containers with restartPolicy Always). Other init
// containers end before the pod serves.
func containerPorts(p *corev1.Pod) (out []identity.ContainerPort, onHost []identity.HostPort) {
	all := slices.Clone(p.Spec.Containers)
	for _, c := range p.Spec.InitContainers {
		if c.RestartPolicy != nil && *c.RestartPolicy == corev1.ContainerRestartPolicyAlways {
			all = append(all, c)
		}
	}
	for _, c := range all {
		for _, port := range c.Ports {
			proto, err := protocol(port.Protocol)
			if err != nil {
				continue // validation has already reported the error
			}
			out = append(out, identity.ContainerPort{Name: port.Name, Protocol: proto, Port: uint16(port.ContainerPort)})
			if checkPort(port.HostPort) == nil && !p.Spec.HostNetwork {
				addr, _ := parseAddr(port.HostIP) // the zero address means all addresses
				onHost = append(onHost, identity.HostPort{Addr: addr, Protocol: proto, Port: uint16(port.HostPort), Target: uint16(port.ContainerPort)})
			}
		}
	}
	return out, onHost
}

func protocol(p corev1.Protocol) (identity.Protocol, error) {
	switch p {
	case "", corev1.ProtocolTCP:
		return identity.TCP, nil
	case corev1.ProtocolUDP:
		return identity.UDP, nil
	case corev1.ProtocolSCTP:
		return identity.SCTP, nil
	}
	return 0, fmt.Errorf("protocol %q: want TCP, UDP or SCTP", p)
}

// owner returns the controller of a pod, or else its first owner, or the zero value.
func owner(p *corev1.Pod) identity.Owner {
	var out identity.Owner
	for i, ref := range p.OwnerReferences {
		if i == 0 || ref.Controller != nil && *ref.Controller {
			out = identity.Owner{Kind: ref.Kind, Name: ref.Name}
		}
	}
	return out
}
