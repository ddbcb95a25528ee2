package identity

import (
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// DefaultLabelOrder lists the labels that name an application, in order of preference. Services are named by their
// owner instead (see [ServiceOf]), because the components of a chart often share the application's name.
var DefaultLabelOrder = naming.DefaultLabelOrder

// ServiceNameLabel is the label with which a user names the service of a workload, in place of the name that Bulkhead
// would derive.
const ServiceNameLabel = naming.ServiceNameLabel

// UnnamedLabel marks a container whose name the engine made up. Its value is the name of the image, by which such
// containers are grouped into services.
const UnnamedLabel = naming.UnnamedLabel

// QualifiedLabel marks a container whose service is named PROJECT.SERVICE because the usual name, PROJECT-SERVICE,
// collides with a service of another project.
const QualifiedLabel = naming.QualifiedLabel

// String returns "namespace/name".
func (s Service) String() string { return s.Namespace + "/" + s.Name }

// ParseService parses the result of [Service.String]. The name may be any text, including slashes, because some come
// from unvalidated labels.
func ParseService(text string) (Service, error) {
	namespace, name, found := strings.Cut(text, "/")
	if !found || namespace == "" || name == "" {
		return Service{}, fmt.Errorf("service %q: want namespace/name", text)
	}
	return Service{Namespace: namespace, Name: name}, nil
}

// Owner is the controller in a workload's owner reference. The zero value means that the owner is
// unknown.
type Owner struct{ Kind, Name string }

// ServiceOf returns the service of an owner's workloads. name is the owner's name, or a pod name that includes the
// suffix added by its controller. If order is given, the first of its labels that has a value names the service
// instead.
func ServiceOf(ns, name string, l Labels, order []string) Service {
	if configured := naming.Configured(l, order); configured != "" {
		return serviceNamed(ns, configured)
	}
	l = naming.Own(l)
	if owner := naming.OwnerFromLabels(name, l); owner != "" {
		return serviceNamed(ns, owner)
	}
	if len(l) == 0 {
		return serviceNamed(ns, naming.BaseName(name))
	}
	if s := naming.Strip(naming.OrdinalSuffix, name); naming.HasLabelValue(s, l) {
		return serviceNamed(ns, s)
	}
	return serviceNamed(ns, name)
}

// ServiceOfPod returns the service of a workload. The name comes from its owner, or else from its
// stable labels, or else from its own name, without the parts that identify a run. The result does not depend on other
// workloads. The owner may be omitted if labels identify it, as those of Kubernetes controllers, Compose and
// systemd units do.
func ServiceOfPod(ns, pod string, owner Owner, l Labels, order []string) Service {
	return Service{Namespace: ns, Name: naming.Service(pod, naming.Owner(owner), l, order)}
}

// serviceNamed returns the service with the given name; see [naming.Clean].
func serviceNamed(ns, name string) Service { return Service{Namespace: ns, Name: naming.Clean(name)} }

// IsStateful reports whether the workload is a member of a stateful set: a pod of a StatefulSet, or one that an
// operator manages individually.
func (w *Workload) IsStateful() bool {
	return w.Operated || w.Labels["statefulset.kubernetes.io/pod-name"] != ""
}

// isRun reports whether a workload is one run of its service, as the pod of a Job or of a workflow is.
func (w *Workload) isRun() bool {
	if naming.JobName(w.Labels) != "" || w.isLaunched() {
		return true
	}
	if naming.HasControllerLabels(w.Labels) {
		return false
	}
	return naming.NamesRun(w.Name, w.Service.Name) || naming.WithoutRunID(w.Name, w.Labels) != w.Name
}

// isLaunched reports whether the name of a workload has one of the formats.
func (w *Workload) isLaunched() bool {
	return naming.Job(w.Name, naming.Owner{}, w.Labels, w.Name) != ""
}
