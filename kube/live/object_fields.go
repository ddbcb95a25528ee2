package live

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/kube"
)

// meta holds the metadata fields that Bulkhead keeps.
type meta struct {
	Name            string            `json:"name"`
	Namespace       string            `json:"namespace,omitempty"`
	UID             string            `json:"uid,omitempty"`
	ResourceVersion string            `json:"resourceVersion,omitempty"`
	Generation      int64             `json:"generation,omitempty"`
	Made            time.Time         `json:"creationTimestamp,omitzero"`
	Deleted         time.Time         `json:"deletionTimestamp,omitzero"`
	Labels          map[string]string `json:"labels,omitempty"`
	Annotations     annotations       `json:"annotations,omitempty"`
	OwnerReferences []struct {
		Kind       string `json:"kind"`
		Name       string `json:"name"`
		Controller *bool  `json:"controller,omitempty"`
	} `json:"ownerReferences,omitempty"`
}

const (
	staticUID  = "kubernetes.io/config.hash" // the annotation with the UID that the kubelet gave to a static pod
	initialEnd = "k8s.io/initial-events-end" // the annotation of the bookmark that ends the initial events of a watch
)

// annotations is a map that drops unused annotations when it is decoded, so that a change to one of them does not count
// as an update of the object. See also podFilters.
type annotations map[string]string

func (a *annotations) UnmarshalJSON(data []byte) error {
	err := json.Unmarshal(data, (*map[string]string)(a))
	maps.DeleteFunc(*a, func(key, _ string) bool {
		used := key == staticUID || key == initialEnd || kube.IsOverlayAnnotation(key) ||
			key == kube.QuarantineAnnotation || key == kube.ModeLimitAnnotation || strings.HasPrefix(key, kube.ModeAnnotationPrefix)
		return !used
	})
	return err
}

func (m *meta) object() metav1.ObjectMeta {
	out := metav1.ObjectMeta{Name: m.Name, Namespace: m.Namespace, Labels: m.Labels, Annotations: m.Annotations}
	for _, o := range m.OwnerReferences {
		out.OwnerReferences = append(out.OwnerReferences, metav1.OwnerReference{Kind: o.Kind, Name: o.Name, Controller: o.Controller})
	}
	return out
}

// trimmed is the subset of fields that Bulkhead reads from pods, namespaces, nodes and Services.
type trimmed struct {
	Digest   []byte `json:"digest,omitempty"` // of a pod that arrived as protobuf; see digestOf
	Metadata meta   `json:"metadata"`
	Spec     struct {
		NodeName       string      `json:"nodeName,omitempty"` // Pod
		ServiceAccount string      `json:"serviceAccountName,omitempty"`
		HostNetwork    bool        `json:"hostNetwork,omitempty"`
		Containers     []container `json:"containers,omitempty"`
		InitContainers []container `json:"initContainers,omitempty"`

		HostAliases []corev1.HostAlias `json:"hostAliases,omitempty"`

		Type        corev1.ServiceType   `json:"type,omitempty"` // Service
		Selector    map[string]string    `json:"selector,omitempty"`
		ClusterIP   string               `json:"clusterIP,omitempty"`
		ClusterIPs  []string             `json:"clusterIPs,omitempty"`
		ExternalIPs []string             `json:"externalIPs,omitempty"`
		Ports       []corev1.ServicePort `json:"ports,omitempty"`

		ExternalName          string                               `json:"externalName,omitempty"`
		ExternalTrafficPolicy corev1.ServiceExternalTrafficPolicy  `json:"externalTrafficPolicy,omitempty"`
		InternalTrafficPolicy *corev1.ServiceInternalTrafficPolicy `json:"internalTrafficPolicy,omitempty"`
		SessionAffinity       corev1.ServiceAffinity               `json:"sessionAffinity,omitempty"`

		PodCIDR  string   `json:"podCIDR,omitempty"` // Node
		PodCIDRs []string `json:"podCIDRs,omitempty"`
		Taints   removals `json:"taints,omitempty"`
	} `json:"spec,omitzero"`
	Status struct {
		Phase      corev1.PodPhase `json:"phase,omitempty"` // Pod
		PodIP      string          `json:"podIP,omitempty"`
		PodIPs     []corev1.PodIP  `json:"podIPs,omitempty"`
		StartTime  *metav1.Time    `json:"startTime,omitempty"`
		Conditions unready         `json:"conditions,omitempty"`

		LoadBalancer *corev1.LoadBalancerStatus `json:"loadBalancer,omitempty"` // Service
		Addresses    []corev1.NodeAddress       `json:"addresses,omitempty"`    // Node
		NodeInfo     machine                    `json:"nodeInfo,omitzero"`
	} `json:"status,omitzero"`
}

// machine identifies the installation and the boot of a node. Only its kubelet writes it.
type machine struct {
	MachineID string `json:"machineID,omitempty"`
	BootID    string `json:"bootID,omitempty"`
}

// removalTaints announce that the machine of a Node is about to end, or has ended for good.
var removalTaints = []string{
	"ToBeDeletedByClusterAutoscaler",
	"karpenter.sh/disrupted", "karpenter.sh/disruption", // since and before Karpenter 1.0
	"cloud.google.com/impending-node-termination",
	corev1.TaintNodeOutOfService,
}

// removals is a list of taints that, when decoded, keeps only the removalTaints.
type removals []taint

type taint struct {
	Key string `json:"key"`
}

func (r *removals) UnmarshalJSON(data []byte) error {
	err := json.Unmarshal(data, (*[]taint)(r))
	*r = slices.DeleteFunc(*r, func(t taint) bool { return !slices.Contains(removalTaints, t.Key) })
	return err
}

// unready is a list of conditions that, when decoded, keeps only a Ready condition whose status is not True. Changes to
// other conditions therefore do not count as updates of the object. See also podFilters.
type unready []condition

type condition struct {
	Type   string `json:"type"`
	Status string `json:"status"`
}

func (u *unready) UnmarshalJSON(data []byte) error {
	err := json.Unmarshal(data, (*[]condition)(u))
	*u = slices.DeleteFunc(*u, func(c condition) bool {
		return c.Type != string(corev1.PodReady) || c.Status == string(corev1.ConditionTrue)
	})
	return err
}

type container struct {
	probes
	Ports         []corev1.ContainerPort         `json:"ports,omitempty"`
	RestartPolicy *corev1.ContainerRestartPolicy `json:"restartPolicy,omitempty"`
}

func containers(list []container) []corev1.Container {
	var out []corev1.Container
	for _, c := range list {
		if len(c.Ports) > 0 || c.probes != (probes{}) {
			out = append(out, c.probes.addTo(corev1.Container{Ports: c.Ports, RestartPolicy: c.RestartPolicy}))
		}
	}
	return out
}
