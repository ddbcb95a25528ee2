package live

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// probes has the ports of a container's probes and hooks. It omits commands and headers, which may hold secrets.
type probes struct {
	Startup   probeAction `json:"startupProbe,omitzero"`
	Readiness probeAction `json:"readinessProbe,omitzero"`
	Liveness  probeAction `json:"livenessProbe,omitzero"`
	Lifecycle struct {
		PostStart probeAction `json:"postStart,omitzero"`
		PreStop   probeAction `json:"preStop,omitzero"`
	} `json:"lifecycle,omitzero"`
}

type probeAction struct {
	HTTPGet   *probePort `json:"httpGet,omitempty"`
	TCPSocket *probePort `json:"tcpSocket,omitempty"`
	GRPC      *probePort `json:"grpc,omitempty"`
}

type probePort struct {
	Port intstr.IntOrString `json:"port"`
}

// addTo returns a container with the probes. Only their ports matter, so all of them become HTTP requests.
func (p probes) addTo(c corev1.Container) corev1.Container {
	probe := func(a probeAction) *corev1.Probe {
		return &corev1.Probe{ProbeHandler: corev1.ProbeHandler{HTTPGet: a.request()}}
	}
	c.StartupProbe = probe(p.Startup)
	c.ReadinessProbe = probe(p.Readiness)
	c.LivenessProbe = probe(p.Liveness)
	c.Lifecycle = &corev1.Lifecycle{
		PostStart: &corev1.LifecycleHandler{HTTPGet: p.Lifecycle.PostStart.request()},
		PreStop:   &corev1.LifecycleHandler{HTTPGet: p.Lifecycle.PreStop.request()},
	}
	return c
}

func (a probeAction) request() *corev1.HTTPGetAction {
	for _, called := range []*probePort{a.HTTPGet, a.TCPSocket, a.GRPC} {
		if called != nil {
			return &corev1.HTTPGetAction{Port: called.Port}
		}
	}
	return nil
}
