package probe

import (
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

const (
	serverPod = "server"
	container = "probe"
	// podLifetime is the time in seconds after which a pod ends by itself, in case the probe is killed before it cleans up.
	podLifetime = 600
	nonRootUser = 65532
)

func clientPod(node int) string { return "client-" + strconv.Itoa(node+1) }

// newPod returns a pod that meets the restricted security standard. Its node has the image, because it runs the daemon.
func newPod(name, role, node string, image Image, args ...string) *corev1.Pod {
	return &corev1.Pod{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"},
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"app": role, "sidecar.istio.io/inject": "false"}},
		Spec: corev1.PodSpec{
			NodeName:                      node,
			RestartPolicy:                 corev1.RestartPolicyNever,
			Tolerations:                   []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
			AutomountServiceAccountToken:  new(false),
			TerminationGracePeriodSeconds: new(int64(1)),
			ActiveDeadlineSeconds:         new(int64(podLifetime)),
			ImagePullSecrets:              image.PullSecrets,
			Containers:                    []corev1.Container{newContainer(image, args)},
		},
	}
}

func newContainer(image Image, args []string) corev1.Container {
	amounts := func(cpu, memory string) corev1.ResourceList {
		return corev1.ResourceList{corev1.ResourceCPU: resource.MustParse(cpu), corev1.ResourceMemory: resource.MustParse(memory)}
	}
	return corev1.Container{
		Name:                     container,
		Image:                    image.Name,
		ImagePullPolicy:          corev1.PullIfNotPresent,
		Command:                  append([]string{"bulkhead", AgentCommand}, args...),
		TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
		// Admission policies often require resources. The requests are small, because a full node refuses large ones.
		Resources: corev1.ResourceRequirements{Requests: amounts("1m", "16Mi"), Limits: amounts("1", "128Mi")},
		SecurityContext: &corev1.SecurityContext{
			RunAsNonRoot:             new(true),
			RunAsUser:                new(int64(nonRootUser)),
			AllowPrivilegeEscalation: new(false),
			ReadOnlyRootFilesystem:   new(true),
			Capabilities:             &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
			SeccompProfile:           &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
		},
	}
}

// newServer returns the server's pod. It stays ready if the kubelet's probes are blocked, so that this failure does
// not affect the paths through its Services.
func newServer(node string, image Image, hostPort int32) *corev1.Pod {
	pod := newPod(serverPod, "server", node, image, "serve")
	c := &pod.Spec.Containers[0]
	c.Ports = []corev1.ContainerPort{
		{Protocol: corev1.ProtocolTCP, ContainerPort: echoPort, HostPort: hostPort},
		{Protocol: corev1.ProtocolUDP, ContainerPort: echoPort, HostPort: hostPort},
	}
	c.ReadinessProbe = &corev1.Probe{
		ProbeHandler:     corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{Port: intstr.FromInt32(kubeletPort)}},
		PeriodSeconds:    1,
		FailureThreshold: podLifetime,
	}
	return pod
}

type object = map[string]any

// policies returns the policies of a phase by name. They are native ones, which other engines ignore.
func policies(ph phase, outsideName string) map[string]object {
	app := func(role string) object { return object{"matchLabels": object{"app": role}} }
	nodes := object{"nodes": object{}} // for translated connections
	ingress := []object{}
	egress := []object{{"to": []object{{"network": "dns"}}}} // needed if the daemons are configured with allowDNS: false
	if ph.ingress {
		ingress = append(ingress, object{"from": []object{{"podSelector": app("client")}, nodes}})
	}
	if ph.egress {
		egress = append(egress, object{"to": []object{{"podSelector": app("server")}, nodes}})
	}
	out := map[string]object{}
	for name, spec := range map[string]object{
		"server": {"podSelector": app("server"), "policyTypes": []string{"Ingress"}, "ingress": ingress},
		"client": {"podSelector": app("client"), "policyTypes": []string{"Egress"}, "egress": egress},
		"names":  namesPolicy(ph, outsideName),
	} {
		out[name] = object{"apiVersion": "bulkhead.dev/v1alpha1", "kind": "Policy", "metadata": object{"name": name}, "spec": spec}
	}
	return out
}
