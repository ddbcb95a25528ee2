package attach

import (
	"cmp"
	"maps"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/naming"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

const (
	nameLabel = directory.ContainerLabel
	// maxProjectClaims limits the names that are remembered in projectClaims.
	maxProjectClaims = 4096
)

// withNameLabel adds nameLabel to the labels of a container whose service is named after the container.
func (h *Handler) withNameLabel(namespace, name string, labels identity.Labels) identity.Labels {
	service := h.serviceOf(namespace, name, labels)
	if labels[identity.ServiceNameLabel] != "" || naming.IsNamedByLabels(service.Name, labels) {
		return labels
	}
	return withLabel(labels, nameLabel, service.Name)
}

// withDerivedLabels returns the labels of a container together with those that the daemon adds.
func (h *Handler) withDerivedLabels(namespace, name string, found runtimes.Found, claim claimFunc) identity.Labels {
	labels := h.withDistinctService(namespace, name, h.withLastingLabels(namespace, name, found), claim)
	if found.Namespace != "" { // a pod of Kubernetes
		return labels
	}
	return h.withNameLabel(namespace, name, labels)
}

// withLastingLabels is like [naming.WithLasting], but a container keeps the identity that it had under an earlier version.
func (h *Handler) withLastingLabels(namespace, name string, found runtimes.Found) identity.Labels {
	service := h.serviceOf(namespace, name, found.Labels)
	if service.Name == name && h.index.Remembered(service) != nil {
		return found.Labels
	}
	return naming.WithLasting(service.Name, found.Labels, found.NomadLabels, found.UnnamedImage)
}

// serviceOf returns the service of a container.
func (h *Handler) serviceOf(namespace, name string, labels identity.Labels) identity.Service {
	service := identity.ServiceOfPod(namespace, name, identity.Owner{}, labels, h.cfg.LabelOrder)
	return h.index.KeptService(&identity.Workload{Namespace: namespace, Name: name, Labels: labels, Service: service})
}

// projectClaims remembers the project of each service name, also while its first workload is still being added.
type projectClaims struct {
	mu        sync.Mutex
	byService map[identity.Service]string
}

// claimFunc is [projectClaims.claim] or [projectClaims.peek].
type claimFunc func(service identity.Service, project string) (owner string)

// claim returns the project that a service name belongs to. An unclaimed name goes to the given project.
func (c *projectClaims) claim(service identity.Service, project string) (owner string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if owner := c.byService[service]; owner != "" {
		return owner
	}
	if c.byService == nil || len(c.byService) >= maxProjectClaims {
		c.byService = map[identity.Service]string{}
	}
	c.byService[service] = project
	return project
}

// peek is like claim, but records nothing. It is for a project that only the image of a container names.
func (c *projectClaims) peek(service identity.Service, project string) (owner string) {
	return cmp.Or(c.owner(service), project)
}

// owner returns the project that has claimed a service name, or "".
func (c *projectClaims) owner(service identity.Service) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byService[service]
}

// apartFromProjects keeps a container of no project out of a project's service. Compose names the image of shop/api
// "shop-api", so a container that runs it by hand often gets the stored name of that service. Its calls would then be
// learned as those of the service.
func (h *Handler) apartFromProjects(namespace, name string, labels identity.Labels) identity.Labels {
	if directory.Project(labels) != "" {
		return labels
	}
	service := h.serviceOf(namespace, name, labels)
	if directory.ProjectOf(h.index.View(), service) == "" && h.projects.owner(service) == "" {
		return labels
	}
	return naming.Standalone(service.Name, labels, h.cfg.LabelOrder)
}

// withDistinctService keeps apart services of different projects that would have the same name, such as service "c" of
// project "a-b" and service "b-c" of project "a". The first one keeps the name, and later ones get a qualified name.
// So does one whose name a container of no project had first.
func (h *Handler) withDistinctService(namespace, name string, labels identity.Labels, claim claimFunc) identity.Labels {
	project := directory.Project(labels)
	if project == "" {
		return labels
	}
	qualified := withLabel(labels, identity.QualifiedLabel, "true")
	plain := identity.ServiceOfPod(namespace, name, identity.Owner{}, labels, h.cfg.LabelOrder)
	distinct := identity.ServiceOfPod(namespace, name, identity.Owner{}, qualified, h.cfg.LabelOrder)
	view := h.index.View()
	if distinct == plain {
		return labels
	}
	if view.Remembered(distinct) != nil {
		return qualified
	}
	owner := directory.ProjectOf(view, plain)
	if owner == "" && h.isOfPlainContainer(plain) {
		return qualified
	}
	if owner == "" {
		owner = claim(plain, project)
	}
	if owner != project {
		return qualified
	}
	return labels
}

// isOfPlainContainer reports whether a service is named after a container of no project. The record of an earlier release does
// not show that, because such a container could join a project's service there, and replace its labels.
func (h *Handler) isOfPlainContainer(service identity.Service) bool {
	r := h.index.View().Remembered(service)
	return r != nil && r.Labels[nameLabel] != "" && !h.imageNames.isUnconfirmed(service)
}

func withLabel(labels identity.Labels, key, value string) identity.Labels {
	out := identity.Labels{}
	maps.Copy(out, labels)
	out[key] = value
	return out
}
