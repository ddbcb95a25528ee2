package kube

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// probePorts returns the sorted ports that the kubelet calls for the probes and lifecycle hooks of a pod.
func probePorts(p *corev1.Pod) (out []uint16) {
	for _, c := range slices.Concat(p.Spec.Containers, p.Spec.InitContainers) {
		for _, port := range calledPorts(&c) {
			number := int32(port.IntValue())
			isNamed := func(declared corev1.ContainerPort) bool { return declared.Name != "" && declared.Name == port.StrVal }
			if i := slices.IndexFunc(c.Ports, isNamed); i >= 0 {
				number = c.Ports[i].ContainerPort
			}
			if checkPort(number) == nil {
				out = append(out, uint16(number))
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func calledPorts(c *corev1.Container) (out []intstr.IntOrString) {
	for _, probe := range []*corev1.Probe{c.StartupProbe, c.ReadinessProbe, c.LivenessProbe} {
		switch {
		case probe == nil:
		case probe.HTTPGet != nil:
			out = append(out, probe.HTTPGet.Port)
		case probe.TCPSocket != nil:
			out = append(out, probe.TCPSocket.Port)
		case probe.GRPC != nil:
			out = append(out, intstr.FromInt32(probe.GRPC.Port))
		}
	}
	if c.Lifecycle == nil {
		return out
	}
	for _, hook := range []*corev1.LifecycleHandler{c.Lifecycle.PostStart, c.Lifecycle.PreStop} {
		if hook != nil && hook.HTTPGet != nil {
			out = append(out, hook.HTTPGet.Port)
		}
	}
	return out
}
