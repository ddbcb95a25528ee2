package identity

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

// Labels that distinguish the installations of an application, and its components.
var (
	installationLabels = []string{"app.kubernetes.io/instance", "release"}
	partLabels         = []string{"app.kubernetes.io/component", "component", "role"}
)

// perWorkload are the labels that differ for each workload or version.
var perWorkload = map[string]bool{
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

// isPlacement reports whether a label depends on where a pod runs.
func isPlacement(key string) bool {
	return slices.ContainsFunc(placementPrefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) }) ||
		strings.HasSuffix(key, "/nodeName")
}

const releaseWords = `version|build|revision|commit|sha|hash|checksum|digest|chart|tag|image`

// These patterns match label keys and values that change with each version.
var (
	releaseKey    = regexp.MustCompile(`(?i)(^|[^a-z])(` + releaseWords + `)$`)
	changingKey   = regexp.MustCompile(`(?i)(^|[^a-z])(` + releaseWords + `|date|time|timestamp|uid|id|generation|index|number)$`)
	changingValue = regexp.MustCompile(`^(` + versionPattern + `|[0-9a-f]{7,64}|` + uuidPattern + `)$`)
)

const versionPattern = `[0-9][0-9._-]*|[vV][0-9][0-9A-Za-z._-]*|[0-9]+\.[0-9]+[0-9A-Za-z._-]*`

// isVolatile reports whether a label is likely to change in the next version.
func isVolatile(key, value string) bool {
	if perWorkload[key] || changingKey.MatchString(key) {
		return true
	}
	return changingValue.MatchString(value) && strings.ContainsAny(value, "0123456789")
}

// These patterns match the labels that operators and release tools commonly set.
var (
	clusterKey = regexp.MustCompile(`(?i)cluster([-_.]?name)?$`)
	kindKey    = regexp.MustCompile(`(?i)(application|role|component|kind|type)$`)
	roleKey    = regexp.MustCompile(`(?i)(role|state|status|leader|primary|master|active|standby|sealed|initialized|ready|healthy)$`)
	roleValue  = regexp.MustCompile(`(?i)^(true|false|yes|no|primary|secondary|master|slave|replica|leader|follower|candidate|` +
		`active|passive|promoted|online|offline|ready|.*standby.*)$`)
	trackKey   = regexp.MustCompile(`(?i)(^|[^a-z])(track|canary|slot|variant|version|revision|template-hash)$`)
	trackValue = regexp.MustCompile(`^(blue|green|canary|stable)$`)
)

// runtimeRole reports whether a label describes a role that moves between pods on failover.
func runtimeRole(key, value string) bool {
	return roleKey.MatchString(key) && roleValue.MatchString(value)
}

// trackLabel reports whether a label distinguishes releases of one application that run side by side.
func trackLabel(key, value string) bool {
	if trackKey.MatchString(key) {
		return true
	}
	return trackValue.MatchString(value) && !slices.Contains(DefaultLabelOrder, key)
}

// ofImage reports whether a label comes from the image. That includes "name" if there is a vendor label.
func ofImage(key string, l Labels) bool {
	if key == "name" {
		return l["vendor"] != ""
	}
	return imageKeys[key] || slices.ContainsFunc(imagePrefixes, func(p string) bool { return strings.HasPrefix(key, p) })
}

// selectable reports whether a value is valid in a selector and not empty.
func selectable(value string) bool {
	return value != "" && len(validation.IsValidLabelValue(value)) == 0
}

// isStable reports whether a label outlasts a new version and can be used in a selector.
func isStable(key string, l Labels) bool {
	valid := selectable(l[key]) && len(validation.IsQualifiedName(key)) == 0
	return valid && !isVolatile(key, l[key]) && !ofImage(key, l)
}

func sortedKeys(l Labels) []string { return slices.Sorted(maps.Keys(l)) }
