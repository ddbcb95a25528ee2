// Package naming derives the name of a workload's service from what its runtime records. It has no state, so the daemon,
// the CNI plugin and the emergency switch get the same name from the same facts. [Service] is that function, and
// [Container] prepares its arguments for a container of an engine.
//
// The other exported names are the rules about names and labels that package identity also applies to selectors.
package naming

import (
	"fmt"
	"hash/fnv"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// Labels are the key/value pairs of a workload.
type Labels = map[string]string

// Owner is the controller in a workload's owner reference. The zero value means that the owner is unknown.
type Owner struct{ Kind, Name string }

// DefaultLabelOrder lists the labels that name an application, in order of preference.
var DefaultLabelOrder = []string{"app.kubernetes.io/name", "app", "k8s-app", "name"}

// Labels that change the name of a service. Package identity describes them.
const (
	ServiceNameLabel = "bulkhead.dev/service-name"
	UnnamedLabel     = "bulkhead.dev/unnamed"
	QualifiedLabel   = "bulkhead.dev/qualified"
)

// Service returns the name of a workload's service. owner and l may be zero where the runtime does not pass them. If order
// is given, the first of its labels that has a value names the service.
func Service(pod string, owner Owner, l Labels, order []string) string {
	if name := Configured(l, order); name != "" {
		return Clean(name)
	}
	return Clean(LastingName(pod, owner, l))
}

// Configured returns the value of [ServiceNameLabel] or of the first label of an order, or "".
func Configured(l Labels, order []string) string {
	if name := l[ServiceNameLabel]; name != "" { // [Container.Vet] has removed that of an image
		return name
	}
	for _, key := range order {
		if l[key] != "" && !IsInherited(l, key) {
			return l[key]
		}
	}
	return ""
}

// Clean returns a name shortened and without control characters. An altered name gets a hash of the original, so that
// names stay distinct.
func Clean(name string) string {
	if len(name) <= MaxServiceName && !strings.ContainsFunc(name, unicode.IsControl) {
		return name
	}
	h := fnv.New32a()
	h.Write([]byte(name))
	clean := strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return '?'
		}
		return r
	}, name[:min(len(name), MaxServiceName/2)])
	return fmt.Sprintf("%s-%08x", strings.ToValidUTF8(clean, "?"), h.Sum32())
}

// MaxServiceName is the maximum length of a Kubernetes name, in bytes.
const MaxServiceName = 253

// nameFromLabels derives a service name from the application, installation and component labels of
// a workload without a known owner. If the result differs from the workload's own name, its other
// stable labels are appended. It returns "" if neither its labels nor a number in its name suggest
// that the workload has replicas.
func nameFromLabels(pod string, l Labels) string {
	name := ""
	base := BaseName(pod)
	add := func(key string) {
		value := l[key]
		namesReplica := value == pod && value != base
		if Selectable(value) && !namesReplica {
			name = withPart(name, value)
		}
	}
	application := slices.IndexFunc(DefaultLabelOrder, func(k string) bool { return Selectable(l[k]) && !OfImage(k, l) })
	switch {
	case application >= 0:
		for _, key := range InstallationLabels {
			if !IsVolatile(key, l[key]) {
				add(key)
			}
		}
		add(DefaultLabelOrder[application])
		for _, key := range PartLabels {
			add(key)
		}
		if name == base {
			return name
		}
	case base == pod: // the name has no number or suffix of a replica
		return ""
	case HasLabelValue(base, l):
		return base
	default:
		name = base
	}
	for _, key := range slices.Sorted(maps.Keys(l)) {
		if !slices.Contains(DefaultLabelOrder, key) && !slices.Contains(InstallationLabels, key) && IsStable(key, l) {
			add(key)
		}
	}
	return name
}

// withPart appends a part to a name. If one of the two already contains the other, it returns the longer one.
func withPart(name, part string) string {
	switch {
	case HasParts(name, part):
		return name
	case name == "" || HasParts(part, name):
		return part
	}
	return name + "-" + part
}

// BaseName returns a workload's name without the number or random suffix of a replica.
func BaseName(name string) string {
	if s := WithoutGeneratedSuffix(name); s != name {
		return s
	}
	return Strip(OrdinalSuffix, name)
}

// HasLabelValue reports whether any label has the value.
func HasLabelValue(value string, l Labels) bool {
	for _, v := range l {
		if v == value {
			return true
		}
	}
	return false
}

// Strip removes a suffix unless that leaves an empty name.
func Strip(suffix *regexp.Regexp, name string) string {
	if at := suffix.FindStringIndex(name); at != nil && at[0] > 0 {
		return name[:at[0]]
	}
	return name
}
