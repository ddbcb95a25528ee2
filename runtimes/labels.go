package runtimes

import "github.com/bulkhead-firewall/bulkhead/internal/naming"

// Labels with which Kubernetes and nerdctl name a container.
const (
	podName      = "io.kubernetes.pod.name"
	podNamespace = "io.kubernetes.pod.namespace"
	nerdctlName  = "nerdctl/name"
)

// UserLabels removes internal and oversized labels. If there are too many, it keeps the first in key order, so the
// result is deterministic.
func UserLabels(labels map[string]string) map[string]string { return naming.UserLabels(labels) }

// foundOf describes a container of an engine. imageErr is the error of the query for its image.
func foundOf(c naming.Container, imageErr error) Found {
	found := Found{Name: c.Name, NomadLabels: c.NomadLabels(), UnnamedImage: c.UnnamedImage(), ImagePending: imageErr != nil}
	found.Labels, found.IgnoredLabels = c.Vet()
	found.Repository = naming.Repository(c.Image)
	return found
}
