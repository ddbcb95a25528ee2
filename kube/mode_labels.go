package kube

import "strings"

// These keys declare the modes of services in a Namespace object.
const (
	// ModeLabel is the label with the mode of all services in the namespace.
	ModeLabel = "bulkhead.dev/mode"
	// ModeAnnotationPrefix is the prefix of the annotation with the mode of one service. The name
	// of the service follows it.
	ModeAnnotationPrefix = "mode.bulkhead.dev/"
	// ModeLimitAnnotation is the annotation with the strictest mode that policies may set in the namespace.
	ModeLimitAnnotation = "bulkhead.dev/workload-mode-limit"
)

// QuarantineAnnotation lists the quarantines of a Namespace's services and pods. It needs the same right as their modes.
const QuarantineAnnotation = "bulkhead.dev/quarantine"

// ModeLimit is the key of [ModeLimitAnnotation] in the result of [ModeLabels]. No service has this name.
const ModeLimit = "*"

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
	if value, ok := annotations[ModeLimitAnnotation]; ok {
		out[ModeLimit] = value
	}
	return out
}

// ModeLabelName returns the label or annotation for a key of [ModeLabels], for use in messages.
func ModeLabelName(service string) string {
	if service == "" {
		return "label " + ModeLabel
	}
	if service == ModeLimit {
		return "annotation " + ModeLimitAnnotation
	}
	return "annotation " + ModeAnnotationPrefix + service
}
