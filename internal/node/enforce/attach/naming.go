package attach

import (
	"maps"
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/servicename"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

const (
	// nameLabel makes a container selectable that has no label for its application. An engine cannot add labels to an
	// existing container. The value is the name of the service.
	nameLabel = "bulkhead.dev/container"
	// maxProjectClaims limits the names that are remembered in projectClaims.
	maxProjectClaims = 4096
)

// withNameLabel adds nameLabel to the labels of a container whose service is named after the container.
func (h *Handler) withNameLabel(namespace, name string, labels identity.Labels) identity.Labels {
	service, byLabels := h.serviceOf(namespace, name, labels)
	if byLabels {
		return labels
	}
	return withLabel(labels, nameLabel, service.Name)
}

// withLastingLabels adds labels that identify a container whose name changes with each run. A container keeps an identity
// that its own labels give it, or that it had under an earlier version.
func (h *Handler) withLastingLabels(namespace, name string, found runtimes.Found) identity.Labels {
	service, byLabels := h.serviceOf(namespace, name, found.Labels)
	if byLabels || service.Name == name && h.index.Remembered(service) != nil {
		return found.Labels
	}
	if found.UnnamedImage != "" {
		labels := withLabel(found.Labels, identity.UnnamedLabel, identity.LabelValue(found.UnnamedImage))
		return withLabel(labels, identity.ServiceNameLabel, identity.LabelValue("unnamed-"+found.UnnamedImage))
	}
	labels := found.Labels
	for key, value := range found.NomadLabels {
		labels = withLabel(labels, key, value)
	}
	return labels
}

// serviceOf returns the service of a container, and whether its labels determine that.
func (h *Handler) serviceOf(namespace, name string, labels identity.Labels) (service identity.Service, byLabels bool) {
	service = identity.ServiceOfPod(namespace, name, identity.Owner{}, labels, h.cfg.LabelOrder)
	service = h.index.KeptService(&identity.Workload{Namespace: namespace, Name: name, Labels: labels, Service: service})
	named := slices.ContainsFunc(identity.DefaultLabelOrder, func(key string) bool { return labels[key] != "" && key != "name" })
	return service, named || servicename.Project(labels) != "" || labels["PODMAN_SYSTEMD_UNIT"] != "" ||
		slices.Contains(slices.Collect(maps.Values(labels)), service.Name)
}

// projectClaims remembers the project of each service name, also while its first workload is still being added.
type projectClaims struct {
	mu sync.Mutex
	of map[identity.Service]string
}

// withDistinctService keeps apart services of different projects that would have the same name, such as a-b with c and a
// with b-c. The first one keeps the name.
func (h *Handler) withDistinctService(namespace, name string, labels identity.Labels) identity.Labels {
	project := servicename.Project(labels)
	if project == "" {
		return labels
	}
	qualified := withLabel(labels, identity.QualifiedLabel, "true")
	plain := identity.ServiceOfPod(namespace, name, identity.Owner{}, labels, h.cfg.LabelOrder)
	distinct := identity.ServiceOfPod(namespace, name, identity.Owner{}, qualified, h.cfg.LabelOrder)
	view := h.index.View()
	if distinct == plain {
		return labels
	} else if view.Remembered(distinct) != nil {
		return qualified
	}
	h.projects.mu.Lock()
	defer h.projects.mu.Unlock()
	for _, owner := range []string{servicename.ProjectOf(view, plain), h.projects.of[plain]} {
		if owner == project {
			return labels
		} else if owner != "" {
			return qualified
		}
	}
	if h.projects.of == nil || len(h.projects.of) >= maxProjectClaims {
		h.projects.of = map[identity.Service]string{}
	}
	h.projects.of[plain] = project
	return labels
}

func withLabel(labels identity.Labels, key, value string) identity.Labels {
	out := identity.Labels{}
	maps.Copy(out, labels)
	out[key] = value
	return out
}
