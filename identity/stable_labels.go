package identity

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

// Labels that tell apart what charts and people make under one name: one installation from another, and
// its parts.
var (
	installationLabels = []string{"app.kubernetes.io/instance", "release"}
	partLabels         = []string{"app.kubernetes.io/component", "component", "role"}
)

// perWorkload are labels that controllers and tools put on each workload, or on each version, anew.
var perWorkload = map[string]bool{
	"pod-template-hash": true, "rollouts-pod-template-hash": true, "controller-revision-hash": true, "pod-template-generation": true,
	"statefulset.kubernetes.io/pod-name": true, "apps.kubernetes.io/pod-index": true,
	"batch.kubernetes.io/job-completion-index": true, "batch.kubernetes.io/controller-uid": true, "controller-uid": true,
	"batch.kubernetes.io/job-name": true, "job-name": true,
	"com.docker.compose.container-number": true, "com.docker.compose.config-hash": true, "com.docker.compose.image": true,
	"com.docker.compose.version": true, "com.docker.compose.oneoff": true, "com.docker.compose.depends_on": true,
	"io.podman.compose.config-hash": true, "io.podman.compose.version": true,
}

// Labels of images say what a container is made of, not what it is for. Two services of one image have
// the same.
var (
	imagePrefixes = []string{"org.opencontainers.image.", "org.label-schema.", "com.redhat.", "io.k8s.", "io.openshift."}
	imageKeys     = map[string]bool{"architecture": true, "build-date": true, "description": true, "distribution-scope": true, "license": true,
		"maintainer": true, "summary": true, "url": true, "usage": true, "vcs-ref": true, "vcs-type": true, "vendor": true}
)

// Labels whose key or value says that the next version has another.
var (
	changingKey   = regexp.MustCompile(`(?i)(^|[^a-z])(version|build|revision|commit|sha|hash|checksum|digest|date|time|timestamp|chart|tag|image|uid|id|generation|index|number)$`)
	changingValue = regexp.MustCompile(`^([0-9][0-9._-]*|[vV][0-9][0-9A-Za-z._-]*|[0-9]+\.[0-9]+[0-9A-Za-z._-]*|[0-9a-f]{7,64}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})$`)
)

// changing says whether a label is likely to have another value in the next version.
func changing(key, value string) bool {
	return perWorkload[key] || changingKey.MatchString(key) || changingValue.MatchString(value) && strings.ContainsAny(value, "0123456789")
}

// Conventions of operators and release tools.
var (
	clusterKey = regexp.MustCompile(`(?i)cluster([-_.]?name)?$`)
	kindKey    = regexp.MustCompile(`(?i)(application|role|component|kind|type)$`)
	roleKey    = regexp.MustCompile(`(?i)(role|state|status|leader|primary|master|active|standby|sealed|initialized|ready|healthy)$`)
	roleValue  = regexp.MustCompile(`(?i)^(true|false|yes|no|primary|secondary|master|slave|replica|leader|follower|candidate|active|passive|promoted|online|offline|ready|.*standby.*)$`)
	trackKey   = regexp.MustCompile(`(?i)(^|[^a-z])(track|canary|slot|variant|version|revision|template-hash)$`)
	trackValue = regexp.MustCompile(`^(blue|green|canary|stable)$`)
)

// runtimeRole reports whether a label describes a role that moves between pods on failover.
func runtimeRole(key, value string) bool {
	return roleKey.MatchString(key) && roleValue.MatchString(value)
}

// trackLabel reports whether a label distinguishes releases of one application that run side by side.
func trackLabel(key, value string) bool {
	return trackKey.MatchString(key) || trackValue.MatchString(value) && !slices.Contains(DefaultLabelOrder, key)
}

// ofImage says whether a container has a label from its image: a plain "name" beside a vendor's, too.
func ofImage(key string, l Labels) bool {
	return imageKeys[key] || key == "name" && l["vendor"] != "" ||
		slices.ContainsFunc(imagePrefixes, func(p string) bool { return strings.HasPrefix(key, p) })
}

// selectable says whether a selector can say a value; it can say an empty one, too, which names nothing.
func selectable(value string) bool {
	return value != "" && len(validation.IsValidLabelValue(value)) == 0
}

// lasts says whether a label tells services apart for good, and a selector can say it.
func lasts(key string, l Labels) bool {
	return selectable(l[key]) && len(validation.IsQualifiedName(key)) == 0 && !changing(key, l[key]) && !ofImage(key, l)
}

func sortedKeys(l Labels) []string { return slices.Sorted(maps.Keys(l)) }
