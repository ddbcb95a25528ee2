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

// Inventory is what manifests say of a cluster. Pods and Workloads run in parallel: Workloads[i]
// is what Pods[i] means to policy. Both are sorted by namespace and name, as are Services.
type Inventory struct {
	Workloads  []identity.Workload
	Pods       []corev1.Pod
	Services   []identity.KubeService
	Namespaces map[string]identity.Labels // every namespace met; kubernetes.io/metadata.name is always set
	Nodes      map[string]identity.NodeInfo
	Endpoints  map[string][]identity.Endpoint // by namespace/name of the Service, which may be in another file
	Policies   []Document                     // policies of every kind, in the order of the files
	Notes      []string                       // what was left out and why, one sentence each with file:line
	Unread     []Unread                       // the kinds that were passed over, in the order of the files

	controllers map[string]controller // whose pods [Inventory.Complete] makes
	unnamed     map[string]bool       // Services that it gives an address
}

// Unread is a kind of object that was passed over.
type Unread struct {
	Group  string // API group; empty for the core group
	Kind   string
	Count  int
	Policy bool // a network policy of another engine
}

// Document is one policy document, unparsed.
type Document struct {
	Kind string // "NetworkPolicy", "Policy", ...
	Name string // namespace/name, or what is there of it
	File string
	Line int    // where Text begins in File, from 1
	Text string // YAML; as written, except for an item of a List, which is printed anew
}

// Relabel names the service of every workload again, by another order of labels than the default.
func (inv *Inventory) Relabel(order []string) {
	for i := range inv.Workloads {
		w := &inv.Workloads[i]
		w.Service = identity.ServiceOfPod(w.Namespace, w.Name, owner(&inv.Pods[i]), w.Labels, order)
	}
}

// finish sorts and fills in what needs the whole inventory.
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
		inv.Workloads = append(inv.Workloads, workload(&inv.Pods[i], inv.Namespaces[ns]))
	}
}

// addPods puts pods among those that are there, and keeps what is known of these.
func (inv *Inventory) addPods(pods []corev1.Pod) {
	if len(pods) == 0 {
		return
	}
	had := map[string]identity.Workload{}
	for _, w := range inv.Workloads {
		had[w.Namespace+"/"+w.Name] = w
	}
	inv.Pods, inv.Workloads = append(inv.Pods, pods...), nil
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

// workload turns a checked pod into what policy sees. A pod that has ended owns no address: its
// object keeps it while another pod may have it already.
func workload(p *corev1.Pod, ns identity.Labels) identity.Workload {
	w := identity.Workload{
		ID:              "inventory:" + p.Namespace + "/" + p.Name,
		Namespace:       p.Namespace,
		Name:            p.Name,
		Node:            p.Spec.NodeName,
		Labels:          identity.Labels(p.Labels),
		NamespaceLabels: ns,
		Service:         identity.ServiceOfPod(p.Namespace, p.Name, owner(p), identity.Labels(p.Labels), nil),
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

// containerPorts lists the ports of containers and of sidecars (init containers that are restarted
// always); other init containers are gone before the pod serves.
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
				continue // refused when the manifest was checked
			}
			out = append(out, identity.ContainerPort{Name: port.Name, Protocol: proto, Port: uint16(port.ContainerPort)})
			if checkPort(port.HostPort) == nil && !p.Spec.HostNetwork {
				addr, _ := parseAddr(port.HostIP) // zero stands for all addresses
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

// owner is what made the pod, by its owner references; zero where nobody did.
func owner(p *corev1.Pod) identity.Owner {
	var out identity.Owner
	for i, ref := range p.OwnerReferences {
		if i == 0 || ref.Controller != nil && *ref.Controller {
			out = identity.Owner{Kind: ref.Kind, Name: ref.Name}
		}
	}
	return out
}
