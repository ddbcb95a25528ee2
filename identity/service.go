package identity

import (
	"fmt"
	"hash/fnv"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// DefaultLabelOrder lists the labels that name an application, in order of preference. Services are named by their
// owner instead (see [ServiceOf]), because the components of a chart often share the application's name.
var DefaultLabelOrder = []string{"app.kubernetes.io/name", "app", "k8s-app", "name"}

// ServiceNameLabel is the label with which a user names the service of a workload, in place of the name that Bulkhead
// would derive.
const ServiceNameLabel = "bulkhead.dev/service-name"

// UnnamedLabel marks a container whose name the engine made up. Its value is the name of the image, by which such
// containers are grouped into services.
const UnnamedLabel = "bulkhead.dev/unnamed"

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
	if s, ok := configured(ns, l, order); ok {
		return s
	}
	if owner := ownerFromLabels(name, l); owner != "" {
		return serviceNamed(ns, owner)
	}
	if len(l) == 0 {
		return serviceNamed(ns, baseName(name))
	}
	if s := strip(ordinalSuffix, name); hasLabelValue(s, l) {
		return serviceNamed(ns, s)
	}
	return serviceNamed(ns, name)
}

// ServiceOfPod returns the service of a workload. The name comes from its owner, or else from its
// stable labels, or else from its own name, without the parts that identify a run. The result does not depend on other
// workloads. The owner may be omitted if labels identify it, as those of Kubernetes controllers, Compose and
// systemd units do.
func ServiceOfPod(ns, pod string, owner Owner, l Labels, order []string) Service {
	if s, ok := configured(ns, l, order); ok {
		return s
	}
	return serviceNamed(ns, lastingName(pod, owner, l))
}

// configured returns the service that [ServiceNameLabel] or a label of the configured order names.
func configured(ns string, l Labels, order []string) (Service, bool) {
	if name := l[ServiceNameLabel]; name != "" {
		return serviceNamed(ns, name), true
	}
	for _, key := range order {
		if v := l[key]; v != "" {
			return serviceNamed(ns, v), true
		}
	}
	return Service{}, false
}

// maxServiceName is the maximum length of a Kubernetes name, in bytes.
const maxServiceName = 253

// serviceNamed returns the service with the given name, shortened and without control characters.
// An altered name gets a hash of the original, so that names stay distinct.
func serviceNamed(ns, name string) Service {
	if len(name) > maxServiceName || strings.ContainsFunc(name, unicode.IsControl) {
		h := fnv.New32a()
		h.Write([]byte(name))
		clean := strings.Map(func(r rune) rune {
			if unicode.IsControl(r) {
				return '?'
			}
			return r
		}, name[:min(len(name), maxServiceName/2)])
		name = fmt.Sprintf("%s-%08x", strings.ToValidUTF8(clean, "?"), h.Sum32())
	}
	return Service{Namespace: ns, Name: name}
}

// nameFromLabels derives a service name from the application, installation and component labels of
// a workload without a known owner. If the result differs from the workload's own name, its other
// stable labels are appended. It returns "" if neither its labels nor a number in its name suggest
// that the workload has replicas.
func nameFromLabels(pod string, l Labels) string {
	name := ""
	base := baseName(pod)
	add := func(key string) {
		value := l[key]
		namesReplica := value == pod && value != base
		if selectable(value) && !namesReplica {
			name = withPart(name, value)
		}
	}
	application := slices.IndexFunc(DefaultLabelOrder, func(k string) bool { return selectable(l[k]) && !ofImage(k, l) })
	switch {
	case application >= 0:
		for _, key := range installationLabels {
			if !isVolatile(key, l[key]) {
				add(key)
			}
		}
		add(DefaultLabelOrder[application])
		for _, key := range partLabels {
			add(key)
		}
		if name == base {
			return name
		}
	case base == pod: // the name has no number or suffix of a replica
		return ""
	case hasLabelValue(base, l):
		return base
	default:
		name = base
	}
	for _, key := range sortedKeys(l) {
		if !slices.Contains(DefaultLabelOrder, key) && !slices.Contains(installationLabels, key) && isStable(key, l) {
			add(key)
		}
	}
	return name
}

// withPart appends a part to a name. If one of the two already contains the other, it returns the longer one.
func withPart(name, part string) string {
	switch {
	case hasParts(name, part):
		return name
	case name == "" || hasParts(part, name):
		return part
	}
	return name + "-" + part
}

// baseName returns a workload's name without the number or random suffix of a replica.
func baseName(name string) string {
	if s := withoutGeneratedSuffix(name); s != name {
		return s
	}
	return strip(ordinalSuffix, name)
}

// hasLabelValue reports whether any label has the value.
func hasLabelValue(value string, l Labels) bool {
	for _, v := range l {
		if v == value {
			return true
		}
	}
	return false
}

// strip removes a suffix unless that leaves an empty name.
func strip(suffix *regexp.Regexp, name string) string {
	if at := suffix.FindStringIndex(name); at != nil && at[0] > 0 {
		return name[:at[0]]
	}
	return name
}
