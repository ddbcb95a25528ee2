package attach

import (
	"maps"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/naming"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

// The labels that a container inherits from its image do not identify it; see [naming.Container.Vet]. Earlier releases let
// them, so a service of theirs keeps its name and the labels that its policies may select. [imageNames] says for which
// containers.

// labelContainer sets the labels of a container that has not had any.
func (h *Handler) labelContainer(r *store.Workload, found runtimes.Found) {
	r.RuntimeLabels = h.withDerivedLabels(r.Namespace, r.Name, found, h.projects.claim)
	r.Image = store.ImageCheck{Done: !found.ImagePending, Pending: found.ImagePending}
	if found.Namespace != "" { // a pod has no labels of an image
		return
	}
	own := h.serviceOf(r.Namespace, r.Name, r.RuntimeLabels)

	// Find the service that an earlier release would have chosen.
	trusted := found
	trusted.Labels = trustedLabels(found)
	if h.index.Remembered(h.serviceOf(r.Namespace, r.Name, h.withLastingLabels(r.Namespace, r.Name, trusted))) != nil {
		former := h.withDerivedLabels(r.Namespace, r.Name, trusted, h.projects.peek)
		if claim, relies := h.claimOf(r, found, former, own); relies {
			if granted := h.imageNames.admit(claim); granted != nil {
				keepName(r, found, former, claim.service, granted)
				return
			}
		}
	}

	r.RuntimeLabels = h.apartFromProjects(r.Namespace, r.Name, r.RuntimeLabels)
	if !found.ImagePending {
		h.imageNames.noteOwn(h.serviceOf(r.Namespace, r.Name, r.RuntimeLabels), r.Name, found)
	}
}

// labelRunning marks the inherited labels of a container that an earlier release has identified. It keeps its identity until
// it ends, because it may have open connections.
func (h *Handler) labelRunning(r *store.Workload, found runtimes.Found) {
	former := r.RuntimeLabels
	own := h.serviceOf(r.Namespace, r.Name, h.withDerivedLabels(r.Namespace, r.Name, found, h.projects.claim))
	r.Image = store.ImageCheck{Done: true}
	claim, relies := h.claimOf(r, found, former, own)
	if !relies {
		r.RuntimeLabels = naming.WithInherited(former, naming.Inherited(found.Labels))
		h.imageNames.noteOwn(own, r.Name, found)
		return
	}
	claim.running = true
	h.imageNames.admit(claim)
	keepName(r, found, former, claim.service, claim.labels)
}

// confirmLabels ends the check of a container that inherits no label, or that no engine knows.
func (h *Handler) confirmLabels(r *store.Workload, found runtimes.Found) {
	r.Image = store.ImageCheck{Done: true}
	if found.Source != "" {
		h.imageNames.noteOwn(h.serviceOf(r.Namespace, r.Name, r.RuntimeLabels), r.Name, found)
	}
}

// trustedLabels returns the labels of a container as if none came from its image.
func trustedLabels(found runtimes.Found) identity.Labels {
	labels := identity.Labels(naming.WithInherited(found.Labels, nil))
	for key, value := range found.IgnoredLabels {
		labels = withLabel(labels, key, value)
	}
	return labels
}

// claimOf reports whether the former labels of a container rely on its image. own is its service without them.
func (h *Handler) claimOf(r *store.Workload, found runtimes.Found, former identity.Labels, own identity.Service) (c imageClaim, relies bool) {
	c = imageClaim{
		service:    h.serviceOf(r.Namespace, r.Name, former),
		container:  r.Name,
		repository: found.Repository,
		labels:     identity.Labels{},
		hasMarks:   naming.HasComposeMark(found.IgnoredLabels),
	}
	c.remembered = h.index.Remembered(c.service)
	for key, value := range found.IgnoredLabels {
		if !naming.PerWorkload[key] && former[key] == value {
			c.labels[key] = value
		}
	}

	inherited := naming.Inherited(found.Labels)
	if c.service == own || len(inherited) == 0 {
		return c, len(c.labels) > 0
	}
	for key, value := range inherited {
		without := maps.Clone(former)
		delete(without, key)
		delete(without, nameLabel) // it repeats the name
		if h.serviceOf(r.Namespace, r.Name, without) != c.service {
			c.labels[key] = value
		}
	}
	if len(c.labels) == 0 { // several give the same name
		c.labels = inherited
	}
	return c, true
}

// keepName gives a container its former service, and those of its former labels that it has from its creator or was granted.
func keepName(r *store.Workload, found runtimes.Found, former identity.Labels, service identity.Service, granted identity.Labels) {
	own := maps.Clone(former)
	for key, value := range found.IgnoredLabels {
		if own[key] == value { // otherwise the daemon has set it
			delete(own, key)
		}
	}
	inherited := naming.Inherited(found.Labels)
	maps.Copy(inherited, granted)
	if found.Labels[identity.ServiceNameLabel] == "" {
		// It counts as inherited so that no generated selector has it: it ends when the user moves the labels.
		inherited[identity.ServiceNameLabel] = service.Name
	}
	r.RuntimeLabels = naming.WithInherited(own, inherited)
	r.Image.Kept = granted
}
