package naming

import (
	"regexp"
	"slices"
	"strings"
)

// Labels that distinguish the installations of an application, and its components.
var (
	InstallationLabels = []string{"app.kubernetes.io/instance", "release"}
	PartLabels         = []string{"app.kubernetes.io/component", "component", "role"}
)

// PerWorkload are the labels that differ for each workload or version.
var PerWorkload = map[string]bool{
	"pod-template-hash":                        true,
	"rollouts-pod-template-hash":               true,
	"controller-revision-hash":                 true,
	"pod-template-generation":                  true,
	"statefulset.kubernetes.io/pod-name":       true,
	"apps.kubernetes.io/pod-index":             true,
	"batch.kubernetes.io/job-completion-index": true,
	"batch.kubernetes.io/controller-uid":       true,
	"controller-uid":                           true,
	"batch.kubernetes.io/job-name":             true,
	"job-name":                                 true,
	"com.docker.compose.container-number":      true,
	"com.docker.compose.config-hash":           true,
	"com.docker.compose.image":                 true,
	"com.docker.compose.version":               true,
	"com.docker.compose.oneoff":                true,
	"com.docker.compose.depends_on":            true,
	"io.podman.compose.config-hash":            true,
	"io.podman.compose.version":                true,
}

// Image labels describe a container's contents, not its purpose. Services with the same image share them.
var (
	imagePrefixes = []string{"org.opencontainers.image.", "org.label-schema.", "com.redhat.", "io.k8s.", "io.openshift."}
	imageKeys     = map[string]bool{
		"architecture":       true,
		"build-date":         true,
		"description":        true,
		"distribution-scope": true,
		"license":            true,
		"maintainer":         true,
		"summary":            true,
		"url":                true,
		"usage":              true,
		"vcs-ref":            true,
		"vcs-type":           true,
		"vendor":             true,
	}
)

// placementPrefixes begin the keys of labels that describe a pod's node. Kubernetes and admission webhooks copy them to the
// pod when it is scheduled.
var placementPrefixes = []string{
	"topology.", "failure-domain.", "node.kubernetes.io/", "kubernetes.io/hostname", "kubernetes.io/arch", "kubernetes.io/os",
}

// IsPlacement reports whether a label depends on where a pod runs.
func IsPlacement(key string) bool {
	return slices.ContainsFunc(placementPrefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) }) ||
		strings.HasSuffix(key, "/nodeName")
}

const releaseWords = `version|build|revision|commit|sha|hash|checksum|digest|chart|tag|image`

// These patterns match label keys and values that change with each version.
var (
	ReleaseKey    = regexp.MustCompile(`(?i)(^|[^a-z])(` + releaseWords + `)$`)
	ChangingKey   = regexp.MustCompile(`(?i)(^|[^a-z])(` + releaseWords + `|date|time|timestamp|uid|id|generation|index|number)$`)
	changingValue = regexp.MustCompile(`^(` + versionPattern + `|[0-9a-f]{7,64}|` + uuidPattern + `)$`)
)

const versionPattern = `[0-9][0-9._-]*|[vV][0-9][0-9A-Za-z._-]*|[0-9]+\.[0-9]+[0-9A-Za-z._-]*`

// IsVolatile reports whether a label is likely to change in the next version.
func IsVolatile(key, value string) bool {
	if PerWorkload[key] || ChangingKey.MatchString(key) {
		return true
	}
	return changingValue.MatchString(value) && strings.ContainsAny(value, "0123456789")
}

// ClusterKey matches the label with which an operator names a cluster.
var ClusterKey = regexp.MustCompile(`(?i)cluster([-_.]?name)?$`)

// OfImage reports whether a label comes from the image. That includes "name" if there is a vendor label.
func OfImage(key string, l Labels) bool {
	if key == "name" {
		return l["vendor"] != ""
	}
	return imageKeys[key] || slices.ContainsFunc(imagePrefixes, func(p string) bool { return strings.HasPrefix(key, p) })
}

// IsStable reports whether a label outlasts a new version and can be used in a selector.
func IsStable(key string, l Labels) bool {
	valid := Selectable(l[key]) && isLabelKey(key)
	return valid && !IsVolatile(key, l[key]) && !OfImage(key, l)
}
