package kube

import "strings"

// A Namespace declares the modes of its services.
const (
	// ModeLabel is the label with the mode of all services in the namespace.
	ModeLabel = "bulkhead.dev/mode"
	// ModeAnnotationPrefix, followed by the name of a service, is the annotation with the mode of that service.
	ModeAnnotationPrefix = "mode.bulkhead.dev/"
)

// ModeLabels returns the unvalidated modes that a Namespace declares, by service name. The mode of the namespace
// itself has the empty name.
func ModeLabels(labels, annotations map[string]string) map[string]string {
	out := map[string]string{}
	for key, value := range annotations {
		if service, ok := strings.CutPrefix(key, ModeAnnotationPrefix); ok && service != "" {
			out[service] = value
		}
	}
	if value, ok := labels[ModeLabel]; ok {
		out[""] = value
	}
	return out
}

// ModeLabelName names a key of [ModeLabels] for messages.
func ModeLabelName(service string) string {
	if service == "" {
		return "label " + ModeLabel
	}
	return "annotation " + ModeAnnotationPrefix + service
}
