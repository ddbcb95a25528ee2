package naming

import (
	"slices"
	"strings"
)

// Labels are limited because users choose them, and each takes memory in every index.
const (
	maxLabels    = 256  // of one container
	maxUserKey   = 317  // bytes; a Kubernetes key: 253 of prefix, a slash, 63 of name
	maxUserValue = 1024 // bytes; a selector can only name values of up to 63
)

// addedLabels is the room that the labels of an image leave for those that the daemon adds.
const addedLabels = 8

// bookkeeping lists the prefixes of labels that runtimes use internally. Their paths, IDs and digests would give each
// container a different identity.
var bookkeeping = []string{"io.cri-containerd.", "io.kubernetes.", "io.containerd.", "containerd.io/", "nerdctl/", "io.buildah.",
	"com.docker.swarm.task", "com.docker.swarm.node.id", "com.docker.swarm.service.id"}

// UserLabels removes internal and oversized labels. If there are too many, it keeps the first in key order, so the
// result is deterministic.
func UserLabels(labels Labels) Labels { return firstLabels(labels, maxLabels) }

// firstLabels is like [UserLabels] with another limit.
func firstLabels(labels Labels, limit int) Labels {
	var kept []string
	for key, value := range labels {
		internal := slices.ContainsFunc(bookkeeping, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
		fits := len(key) <= maxUserKey && len(value) <= maxUserValue
		if key != "" && fits && !internal {
			kept = append(kept, key)
		}
	}
	if len(kept) == 0 || limit <= 0 {
		return nil
	}
	slices.Sort(kept)
	out := map[string]string{}
	for _, key := range kept[:min(len(kept), limit)] {
		out[key] = strings.Clone(labels[key])
	}
	return out
}
