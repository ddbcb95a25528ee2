package live

import (
	"cmp"
	"encoding/json"
	"errors"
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

	// These fields are set only for a Node, except that a Pod can be Leaving too.
	Made    time.Time // its creation time
	Machine string    // changes when the object is created again, and when its machine is reinstalled or boots
	Leaving bool      // it is being deleted, or a taint announces the end of its machine

	Quarantines string // the value of a namespace's [kube.QuarantineAnnotation]

	// These fields are set only for Bulkhead's own kinds, and are not part of Data.
	Generation      int64
	ResourceVersion string
	Status          *PolicyStatus
	// Accepted and Refused report whether the condition [ConditionAccepted] is true or false for
	// this generation. Both are false if Status lacks the condition.
	Accepted, Refused bool

	// Manager is the field manager that last wrote a policy or a Namespace, at the time Managed. If that is a GitOps
	// controller, Source names its object, such as "Application shop (Argo CD)". None of these is part of Data.
	Manager string
	Source  string
	Managed time.Time
	owned   int // the size of the field sets of all managers, in bytes

	Seen time.Time // when a watch delivered it; zero if it came from a list

	// Data is the encoded object, for [Restore].
	Data []byte
	// Digest identifies the message that a pod was decoded from; see [PodCache]. It is part of Data, and may be empty.
	Digest string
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

// read decodes one object. order lists the labels that name a pod's service.
func read(kind Kind, order []string, decode func(into any) error) (*item, error) {
	if kind.HoldsPolicies() {
		return readPolicy(kind, decode)
	}
	if kind == EndpointSlices {
		return readSlice(decode)
	}
	if kind == Namespaces {
		return readNamespace(decode)
	}
	return readTrimmed(kind, order, decode)
}

// readTrimmed decodes a Pod, a Namespace, a Node or a Service.
func readTrimmed(kind Kind, order []string, decode func(into any) error) (*item, error) {
	var t trimmed
	if err := decode(&t); err != nil {
		return nil, err
	}
	o := &Object{Kind: kind}
	out := itemOf(o, &t.Metadata)
	m := t.Metadata.object()
	switch kind {
	case Pods:
		p := t.pod(m)
		o.Pod = kube.Workload(&p, order)
		o.Digest = string(t.Digest)
		o.Leaving = !t.Metadata.Deleted.IsZero()
		o.Pod.ID = "pod:" + o.Key()
		o.Pod.Source = identity.SourceKube
		o.Pod.Ownership = ownership(&p, o.Pod.Service)
		o.Pod.Unready = len(t.Status.Conditions) > 0 // decoding keeps only a Ready condition that is not true
	case Namespaces:
		o.Labels = kube.NamespaceLabels(&corev1.Namespace{ObjectMeta: m})
		o.Modes = kube.ModeLabels(m.Labels, m.Annotations)
		o.Quarantines = m.Annotations[kube.QuarantineAnnotation]
	case Nodes:
		spec := corev1.NodeSpec{PodCIDR: t.Spec.PodCIDR, PodCIDRs: t.Spec.PodCIDRs}
		o.Node, o.Wrong = kube.Node(&corev1.Node{ObjectMeta: m, Spec: spec, Status: corev1.NodeStatus{Addresses: t.Status.Addresses}})
		o.Made = t.Metadata.Made
		o.Machine = strings.Join([]string{t.Metadata.UID, t.Status.NodeInfo.MachineID, t.Status.NodeInfo.BootID}, "/")
		o.Leaving = !t.Metadata.Deleted.IsZero() || len(t.Spec.Taints) > 0
	case Services:
		s := t.service(m)
		o.Service, o.Wrong = kube.Service(&s)
	}
	// Data omits the metadata that changes without affecting policies, and has times only for a Node.
	t.Metadata.ResourceVersion = ""
	t.Metadata.Generation = 0
	t.Metadata.Made = o.Made
	if kind != Nodes {
		t.Metadata.Deleted = time.Time{}
	}
	data, err := json.Marshal(&t)
	o.Data = data
	return out, err
}

// pod returns a Pod with the decoded fields.
func (t *trimmed) pod(m metav1.ObjectMeta) corev1.Pod {
	p := corev1.Pod{ObjectMeta: m}
	p.Spec.NodeName = t.Spec.NodeName
	p.Spec.HostNetwork = t.Spec.HostNetwork
	p.Spec.HostAliases = t.Spec.HostAliases
	p.Spec.ServiceAccountName = t.Spec.ServiceAccount
	p.Spec.Containers = containers(t.Spec.Containers)
	p.Spec.InitContainers = containers(t.Spec.InitContainers)
	p.Status.Phase = t.Status.Phase
	p.Status.PodIP = t.Status.PodIP
	p.Status.PodIPs = t.Status.PodIPs
	p.Status.StartTime = t.Status.StartTime
	return p
}

// service returns a Service with the decoded fields.
func (t *trimmed) service(m metav1.ObjectMeta) corev1.Service {
	s := corev1.Service{ObjectMeta: m}
	s.Spec.Type = t.Spec.Type
	s.Spec.Selector = t.Spec.Selector
	s.Spec.Ports = t.Spec.Ports
	s.Spec.ClusterIP = t.Spec.ClusterIP
	s.Spec.ClusterIPs = t.Spec.ClusterIPs
	s.Spec.ExternalName = t.Spec.ExternalName
	s.Spec.ExternalIPs = t.Spec.ExternalIPs
	s.Spec.ExternalTrafficPolicy = t.Spec.ExternalTrafficPolicy
	s.Spec.InternalTrafficPolicy = t.Spec.InternalTrafficPolicy
	s.Spec.SessionAffinity = t.Spec.SessionAffinity
	if t.Status.LoadBalancer != nil {
		s.Status.LoadBalancer = *t.Status.LoadBalancer
	}
	return s
}

// ownership reports whether a pod's service is determined by its controller or only by its labels. It returns zero if the
// pod has no controller but its name still identifies the service, as after its controller has orphaned it.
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

// itemOf copies the namespace, name and UID from m to o, and wraps o for a reflector.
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
