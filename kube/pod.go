package kube

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

func (l *loader) pod(o object) error {
	var p corev1.Pod
	if err := l.decodeNamed(o, &p); err != nil {
		return err
	}
	p.Namespace = cmp.Or(p.Namespace, l.defaultNamespace, corev1.NamespaceDefault)
	if err := checkPod(o, &p, ""); err != nil {
		return err
	}
	key := p.Namespace + "/" + p.Name
	l.noteDuplicate(o, key)
	l.pods[key] = p
	if l.onWorkload != nil {
		l.onWorkload(o.kind, p.ObjectMeta)
	}
	return nil
}

// checkPod rejects invalid ports, protocols and addresses. prefix is the field path of a pod
// template, or empty for a Pod.
func checkPod(o object, p *corev1.Pod, prefix string) error {
	invalid := invalidPorts(prefix+"spec.containers", p.Spec.Containers)
	invalid = append(invalid, invalidPorts(prefix+"spec.initContainers", p.Spec.InitContainers)...)
	for i, ip := range p.Status.PodIPs {
		if _, err := parseAddr(ip.IP); err != nil {
			invalid = append(invalid, fieldError{fmt.Sprintf("status.podIPs[%d].ip", i), err})
		}
	}
	if p.Status.PodIP != "" {
		if _, err := parseAddr(p.Status.PodIP); err != nil {
			invalid = append(invalid, fieldError{"status.podIP", err})
		}
	}
	return o.fieldErrors(p.Namespace+"/"+p.Name, invalid)
}

// invalidPorts validates the ports of the containers at a field path.
func invalidPorts(listPath string, containers []corev1.Container) (invalid []fieldError) {
	for i, c := range containers {
		for j, port := range c.Ports {
			path := fmt.Sprintf("%s[%d].ports[%d]", listPath, i, j)
			if err := checkPort(port.ContainerPort); err != nil {
				invalid = append(invalid, fieldError{path + ".containerPort", err})
			}
			if _, err := protocol(port.Protocol); err != nil {
				invalid = append(invalid, fieldError{path + ".protocol", err})
			}
		}
	}
	return invalid
}

// podAddrs lists podIPs and podIP, each once, in the order given.
func podAddrs(p *corev1.Pod) []netip.Addr {
	all := []string{p.Status.PodIP}
	for _, ip := range p.Status.PodIPs {
		all = append(all, ip.IP)
	}
	var out []netip.Addr
	for _, s := range all {
		if a, err := parseAddr(s); err == nil && !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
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
		//lint:ignore SA1019 the API server still accepts the old field in manifests
		ServiceAccount: identity.AccountNamed(cmp.Or(p.Spec.ServiceAccountName, p.Spec.DeprecatedServiceAccount)),
		HostNetwork:    p.Spec.HostNetwork,
		Operated:       isOperator(owner(p).Kind),
		Unready:        slices.ContainsFunc(p.Status.Conditions, notReady),
		Source:         identity.SourceInventory,
	}
	w.Ports, w.HostPorts = containerPorts(p)
	w.ProbePorts = probePorts(p)
	for _, alias := range p.Spec.HostAliases {
		w.HostAliases += alias.IP + " " + strings.Join(alias.Hostnames, " ") + "\n"
	}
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
				onHost = append(onHost, identity.HostPort{
					Addr:     addr,
					Protocol: proto,
					Port:     uint16(port.HostPort),
					Target:   uint16(port.ContainerPort),
				})
			}
		}
	}
	return out, onHost
}

// owner returns the controller of a pod, or else its first owner, or the zero value.
func owner(p *corev1.Pod) identity.Owner {
	var out identity.Owner
	for i, ref := range p.OwnerReferences {
		isController := ref.Controller != nil && *ref.Controller
		if i == 0 || isController {
			out = identity.Owner{Kind: ref.Kind, Name: ref.Name}
		}
	}
	return out
}
