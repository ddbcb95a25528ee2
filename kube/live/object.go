package live

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/kube"
)

// Object holds the parts of a Kubernetes object that policies depend on. Its Kind determines which
// fields are set.
type Object struct {
	Kind            Kind
	Namespace, Name string
	UID             string // for a static pod, the UID that the kubelet assigned

	Pod       identity.Workload
	Labels    identity.Labels   // labels of a namespace
	Modes     map[string]string // modes that a namespace declares; see [kube.ModeLabels]
	Node      identity.NodeInfo
	Service   identity.KubeService
	Endpoints Endpoints
	Policy    string // YAML, without the status and the metadata that the API server maintains

	Made time.Time // creation time of a Node

	// These fields are set only for Bulkhead's own kinds, and are not part of Data.
	Generation      int64
	ResourceVersion string
	Status          *PolicyStatus
	// Accepted and Refused report whether the condition [ConditionAccepted] is true or false for
	// this generation. Both are false if Status lacks the condition.
	Accepted, Refused bool

	Seen time.Time // when a watch delivered it; zero if it came from a list

	// Data is the encoded object, for [Restore].
	Data []byte
	// Wrong describes the invalid fields, if any. The remaining fields are still usable.
	Wrong error
}

// Endpoints are the addresses of an EndpointSlice.
type Endpoints struct {
	Service string // name of the Service, in the same namespace; empty if the slice belongs to none
	List    []identity.Endpoint
}

// Key returns namespace/name, or the name of a cluster-scoped object.
func (o *Object) Key() string { return Key(o.Namespace, o.Name) }

// Key returns the result of [Object.Key] for a namespace and a name.
func Key(namespace, name string) string {
	if namespace == "" {
		return name
	}
	return namespace + "/" + name
}

// Restore decodes an object from its Data. order lists the labels that name a pod's service.
func Restore(kind Kind, data []byte, order []string) (*Object, error) {
	i, err := read(kind, order, func(into any) error { return json.Unmarshal(data, into) })
	if err != nil {
		return nil, err
	}
	return i.object, nil
}

// meta holds the metadata fields that Bulkhead keeps.
type meta struct {
	Name            string            `json:"name"`
	Namespace       string            `json:"namespace,omitempty"`
	UID             string            `json:"uid,omitempty"`
	ResourceVersion string            `json:"resourceVersion,omitempty"`
	Generation      int64             `json:"generation,omitempty"`
	Made            time.Time         `json:"creationTimestamp,omitzero"`
	Labels          map[string]string `json:"labels,omitempty"`
	Annotations     annotations       `json:"annotations,omitempty"`
	OwnerReferences []struct {
		Kind       string `json:"kind"`
		Name       string `json:"name"`
		Controller *bool  `json:"controller,omitempty"`
	} `json:"ownerReferences,omitempty"`
}

const (
	staticUID  = "kubernetes.io/config.hash"
	initialEnd = "k8s.io/initial-events-end"
)

// annotations is a map that drops unused annotations when it is decoded, so that a change to one of them does not count
// as an update of the object.
type annotations map[string]string

func (a *annotations) UnmarshalJSON(data []byte) error {
	err := json.Unmarshal(data, (*map[string]string)(a))
	maps.DeleteFunc(*a, func(key, _ string) bool {
		return key != staticUID && key != initialEnd && !kube.IsOverlayAnnotation(key) && !strings.HasPrefix(key, kube.ModeAnnotationPrefix)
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
	Metadata meta `json:"metadata"`
	Spec     struct {
		NodeName       string      `json:"nodeName,omitempty"` // Pod
		ServiceAccount string      `json:"serviceAccountName,omitempty"`
		HostNetwork    bool        `json:"hostNetwork,omitempty"`
		Containers     []container `json:"containers,omitempty"`
		InitContainers []container `json:"initContainers,omitempty"`

		Type        corev1.ServiceType   `json:"type,omitempty"` // Service
		Selector    map[string]string    `json:"selector,omitempty"`
		ClusterIP   string               `json:"clusterIP,omitempty"`
		ClusterIPs  []string             `json:"clusterIPs,omitempty"`
		ExternalIPs []string             `json:"externalIPs,omitempty"`
		Ports       []corev1.ServicePort `json:"ports,omitempty"`

		ExternalTrafficPolicy corev1.ServiceExternalTrafficPolicy  `json:"externalTrafficPolicy,omitempty"`
		InternalTrafficPolicy *corev1.ServiceInternalTrafficPolicy `json:"internalTrafficPolicy,omitempty"`
		SessionAffinity       corev1.ServiceAffinity               `json:"sessionAffinity,omitempty"`

		PodCIDR  string   `json:"podCIDR,omitempty"` // Node
		PodCIDRs []string `json:"podCIDRs,omitempty"`
	} `json:"spec,omitzero"`
	Status struct {
		Phase      corev1.PodPhase `json:"phase,omitempty"` // Pod
		PodIP      string          `json:"podIP,omitempty"`
		PodIPs     []corev1.PodIP  `json:"podIPs,omitempty"`
		StartTime  *metav1.Time    `json:"startTime,omitempty"`
		Conditions unready         `json:"conditions,omitempty"`

		LoadBalancer *corev1.LoadBalancerStatus `json:"loadBalancer,omitempty"` // Service
		Addresses    []corev1.NodeAddress       `json:"addresses,omitempty"`    // Node
	} `json:"status,omitzero"`
}

// unready is a list of conditions that, when decoded, keeps only a Ready condition whose status is not True. Changes to
// other conditions therefore do not count as updates of the object.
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
	Ports         []corev1.ContainerPort         `json:"ports,omitempty"`
	RestartPolicy *corev1.ContainerRestartPolicy `json:"restartPolicy,omitempty"`
}

func containers(list []container) []corev1.Container {
	var out []corev1.Container
	for _, c := range list {
		if len(c.Ports) > 0 {
			out = append(out, corev1.Container{Ports: c.Ports, RestartPolicy: c.RestartPolicy})
		}
	}
	return out
}

// item is an object with its version, in the form that a reflector expects.
type item struct {
	metav1.TypeMeta
	metav1.ObjectMeta
	object *Object
}

// DeepCopyObject implements runtime.Object. An item is never modified.
func (i *item) DeepCopyObject() runtime.Object { return i }

// GetObjectKind implements runtime.Object. The kind is empty, because each reflector handles a single kind.
func (i *item) GetObjectKind() schema.ObjectKind { return schema.EmptyObjectKind }

// read decodes one object.
func read(kind Kind, order []string, decode func(into any) error) (*item, error) {
	if kind.HoldsPolicies() {
		return readPolicy(kind, decode)
	}
	if kind == EndpointSlices {
		return readSlice(decode)
	}
	var t trimmed
	if err := decode(&t); err != nil {
		return nil, err
	}
	o := &Object{Kind: kind}
	out := itemOf(o, &t.Metadata)
	switch m := t.Metadata.object(); kind {
	case Pods:
		p := corev1.Pod{ObjectMeta: m}
		p.Spec.NodeName = t.Spec.NodeName
		p.Spec.HostNetwork = t.Spec.HostNetwork
		p.Spec.ServiceAccountName = t.Spec.ServiceAccount
		p.Spec.Containers = containers(t.Spec.Containers)
		p.Spec.InitContainers = containers(t.Spec.InitContainers)
		p.Status.Phase = t.Status.Phase
		p.Status.PodIP = t.Status.PodIP
		p.Status.PodIPs = t.Status.PodIPs
		p.Status.StartTime = t.Status.StartTime
		o.Pod = kube.Workload(&p, order)
		o.Pod.ID = "pod:" + o.Key()
		o.Pod.Source = identity.SourceKube
		o.Pod.Ownership = ownership(&p, o.Pod.Service)
		o.Pod.Unready = len(t.Status.Conditions) > 0
	case Namespaces:
		o.Labels = kube.NamespaceLabels(&corev1.Namespace{ObjectMeta: m})
		o.Modes = kube.ModeLabels(m.Labels, m.Annotations)
	case Nodes:
		spec := corev1.NodeSpec{PodCIDR: t.Spec.PodCIDR, PodCIDRs: t.Spec.PodCIDRs}
		o.Node, o.Wrong = kube.Node(&corev1.Node{ObjectMeta: m, Spec: spec, Status: corev1.NodeStatus{Addresses: t.Status.Addresses}})
		o.Made = t.Metadata.Made
	case Services:
		s := corev1.Service{ObjectMeta: m}
		s.Spec.Type = t.Spec.Type
		s.Spec.Selector = t.Spec.Selector
		s.Spec.Ports = t.Spec.Ports
		s.Spec.ClusterIP = t.Spec.ClusterIP
		s.Spec.ClusterIPs = t.Spec.ClusterIPs
		s.Spec.ExternalIPs = t.Spec.ExternalIPs
		s.Spec.ExternalTrafficPolicy = t.Spec.ExternalTrafficPolicy
		s.Spec.InternalTrafficPolicy = t.Spec.InternalTrafficPolicy
		s.Spec.SessionAffinity = t.Spec.SessionAffinity
		if t.Status.LoadBalancer != nil {
			s.Status.LoadBalancer = *t.Status.LoadBalancer
		}
		o.Service, o.Wrong = kube.Service(&s)
	}
	t.Metadata.ResourceVersion = ""
	t.Metadata.Generation = 0
	t.Metadata.Made = o.Made
	data, err := json.Marshal(&t)
	o.Data = data
	return out, err
}

// ownership reports whether a pod's service is determined by its controller or only by its labels. A pod orphaned by
// its controller is not ByLabels, because its name still identifies the service.
func ownership(p *corev1.Pod, service identity.Service) identity.Ownership {
	switch {
	case p.Labels[identity.ServiceNameLabel] != "" && !strings.HasPrefix(p.Name, service.Name+"-"):
		return identity.ByLabels
	case metav1.GetControllerOf(p) != nil:
		return identity.ByOwner
	case identity.ServiceOf(p.Namespace, p.Name, nil, nil) != service:
		return identity.ByLabels
	}
	return 0
}

func itemOf(o *Object, m *meta) *item {
	o.Namespace = m.Namespace
	o.Name = m.Name
	o.UID = cmp.Or(m.Annotations[staticUID], m.UID)
	i := &item{object: o}
	i.Namespace = m.Namespace
	i.Name = m.Name
	i.ResourceVersion = m.ResourceVersion
	return i
}

func readSlice(decode func(into any) error) (*item, error) {
	var raw json.RawMessage
	var t struct {
		Metadata meta `json:"metadata"`
	}
	if err := errors.Join(decode(&raw), json.Unmarshal(raw, &t)); err != nil {
		return nil, err
	}
	o := &Object{Kind: EndpointSlices, Data: raw}
	out := itemOf(o, &t.Metadata)
	o.Endpoints.Service, o.Endpoints.List, o.Wrong = kube.EndpointSlice(raw)
	return out, nil
}

// serverManagedFields lists the metadata fields that the API server maintains.
var serverManagedFields = []string{"creationTimestamp", "generation", "managedFields", "resourceVersion", "selfLink", "uid"}

// lastApplied is the annotation in which kubectl keeps a copy of the whole object.
const lastApplied = "kubectl.kubernetes.io/last-applied-configuration"

// readPolicy converts a policy to text, including its unknown fields.
func readPolicy(kind Kind, decode func(into any) error) (*item, error) {
	var raw json.RawMessage
	var t struct {
		APIVersion string       `json:"apiVersion"`
		Metadata   meta         `json:"metadata"`
		Status     PolicyStatus `json:"status"`
	}
	if err := errors.Join(decode(&raw), json.Unmarshal(raw, &t)); err != nil {
		return nil, err
	}
	var all, metadata, annotations map[string]json.RawMessage
	if err := errors.Join(json.Unmarshal(raw, &all), json.Unmarshal(all["metadata"], &metadata)); err != nil {
		return nil, err
	}
	for _, field := range serverManagedFields {
		delete(metadata, field)
	}
	if metadata["annotations"] != nil && json.Unmarshal(metadata["annotations"], &annotations) == nil {
		delete(annotations, lastApplied)
		if delete(metadata, "annotations"); len(annotations) > 0 {
			metadata["annotations"] = marshal(annotations)
		}
	}
	delete(all, "status")
	all["metadata"] = marshal(metadata)
	if t.APIVersion == "" { // the items of a list omit it
		all["apiVersion"], all["kind"] = marshal(resources[kind].group+"/"+resources[kind].versions[0]), marshal(kind.One())
	}
	text, err := policyText(all)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", kind.One(), Key(t.Metadata.Namespace, t.Metadata.Name), err)
	}
	o := &Object{Kind: kind, Policy: string(text)}
	if kind.Native() {
		status := t.Status
		o.Generation = t.Metadata.Generation
		o.ResourceVersion = t.Metadata.ResourceVersion
		o.Status = &status
		for _, c := range status.Conditions {
			if c.Type == ConditionAccepted && c.ObservedGeneration == o.Generation {
				o.Accepted = c.Status == metav1.ConditionTrue
				o.Refused = c.Status == metav1.ConditionFalse
			}
		}
	}
	out := itemOf(o, &t.Metadata)
	metadata["uid"] = marshal(t.Metadata.UID)
	all["metadata"] = marshal(metadata)
	o.Data = marshal(all)
	return out, nil
}

// marshal encodes a value that was decoded from JSON, so encoding cannot fail.
func marshal(v any) json.RawMessage {
	out, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return out
}
