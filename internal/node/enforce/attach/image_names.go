package attach

import (
	"maps"
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/naming"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

const (
	// maxImageNames limits the services of an earlier release that may keep a name from their image. The latest ones do.
	maxImageNames = 4096
	// maxKeepers limits the images, and the names of containers, that are stored for one of them.
	maxKeepers = 16
)

// imageNames has the services that were stored before the labels of images were told apart. Their records do not say who
// set a label, so the first container of each shows it. Only a container that such a release has started adds one later.
type imageNames struct {
	store  *store.Store
	health *health.Status

	mu       sync.Mutex
	services map[string]imageName // by namespace/name
}

// imageName says which containers may join a service through the labels of their image. It is zero until one has.
type imageName struct {
	Labels       identity.Labels `json:"labels,omitempty"`
	Repositories []string        `json:"repositories,omitempty"` // empty once the labels were moved to the containers
	Containers   []string        `json:"containers,omitempty"`   // these names stay, so that a rollback of the image works

	Assumed bool `json:"assumed,omitempty"` // only containers that started after the upgrade have claimed it
}

// imageClaim is a container that belongs to a service only if labels of its image count.
type imageClaim struct {
	service               identity.Service
	remembered            *identity.Remembered // may be nil
	container, repository string
	labels                identity.Labels // those that it needs
	hasMarks              bool            // see [naming.HasComposeMark]; of the image
	running               bool            // an earlier release has identified it
}

// RestoreImageNames loads the services that may keep a name from their image. At the first start after an upgrade, those
// are the stored ones. Call it after the index has them.
func (h *Handler) RestoreImageNames() {
	n := &h.imageNames
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := store.ReadValue(n.store, store.ImageNames, &n.services); err != nil {
		h.log.Warn("names from images not read", "err", err)
	}
	stored := h.index.Services()
	if n.services != nil {
		maps.DeleteFunc(n.services, func(name string, _ imageName) bool {
			service, _ := identity.ParseService(name) // an invalid one is not remembered
			return h.index.Remembered(service) == nil
		})
		return
	}

	n.services = map[string]imageName{}
	slices.SortFunc(stored, func(a, b *identity.Remembered) int { return b.Last.Compare(a.Last) })
	for _, r := range stored {
		if r.Namespace == h.cfg.Namespace && len(r.Labels) > 0 && len(n.services) < maxImageNames {
			n.services[r.Service().String()] = imageName{}
		}
	}
	n.saveLocked()
}

// admit returns the labels of a claim that count, or nil if the container does not join the service.
func (n *imageNames) admit(c imageClaim) identity.Labels {
	n.mu.Lock()
	defer n.mu.Unlock()
	e, exists := n.services[c.service.String()]
	isFirst := e.Labels == nil
	switch {
	case !exists && (!c.running || len(n.services) >= maxImageNames):
		return nil
	case isFirst || c.running:
		if !c.isPlausible() {
			return nil
		}
	case !e.knows(c.container, c.repository):
		return nil
	}

	// A later image keeps the name, but gains no reserved label.
	before := e
	if isFirst {
		e.Labels = c.labels
	}
	e.Assumed = (isFirst || e.Assumed) && !c.running
	granted := maps.Clone(c.labels)
	maps.DeleteFunc(granted, func(key, value string) bool { return e.Labels[key] != value })

	e.Repositories, e.Containers = withKeeper(e.Repositories, c.repository), withKeeper(e.Containers, c.container)
	if isFirst || e.Assumed != before.Assumed || len(e.Repositories) != len(before.Repositories) || len(e.Containers) != len(before.Containers) {
		n.services[c.service.String()] = e
		n.saveLocked()
	}
	return granted
}

// isPlausible reports whether the stored facts of a service allow that it has always had some labels from its image.
func (c imageClaim) isPlausible() bool {
	r := c.remembered
	if r == nil {
		return false
	}
	byCompose := naming.HasComposeMark(r.Labels) || slices.ContainsFunc(r.Varying, naming.IsComposeMark)
	explainsMarks := c.running && c.hasMarks
	for key, value := range c.labels {
		isOfBuild := slices.Contains(naming.BuildLabels, key)
		switch {
		case isOfBuild && byCompose && !explainsMarks:
			return false
		case c.running:
		case naming.IsToolLabel(key) && !isOfBuild: // no honest image has it
			return false
		case r.Labels[key] != value && !slices.Contains(r.Varying, key):
			return false
		}
	}
	return true
}

func (e imageName) knows(container, repository string) bool {
	return slices.Contains(e.Containers, container) || slices.Contains(e.Repositories, repository)
}

func withKeeper(list []string, name string) []string {
	if len(list) >= maxKeepers || slices.Contains(list, name) {
		return list
	}
	return append(slices.Clip(list), name)
}

// noteOwn records that a container belongs to a service without the labels of its image.
func (n *imageNames) noteOwn(service identity.Service, container string, found runtimes.Found) {
	n.mu.Lock()
	defer n.mu.Unlock()
	e, exists := n.services[service.String()]
	isKnown := e.knows(container, found.Repository)
	wasMoved := isKnown || naming.HasComposeMark(found.Labels)
	switch {
	case exists && e.Labels == nil, e.Assumed && !isKnown: // its creator names the service, so no image ever did
		delete(n.services, service.String())
	case wasMoved && len(e.Repositories) > 0:
		e.Repositories = nil
		n.services[service.String()] = e
	default:
		return
	}
	n.saveLocked()
}

// isUnconfirmed reports whether only an earlier release has seen the containers of a service.
func (n *imageNames) isUnconfirmed(service identity.Service) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	e, exists := n.services[service.String()]
	return exists && e.Labels == nil
}

// unmoved returns the labels of the services that still have them from their image.
func (n *imageNames) unmoved() map[identity.Service]identity.Labels {
	n.mu.Lock()
	defer n.mu.Unlock()
	out := map[identity.Service]identity.Labels{}
	for name, e := range n.services {
		if service, err := identity.ParseService(name); err == nil && len(e.Repositories) > 0 {
			out[service] = e.Labels
		}
	}
	return out
}

func (n *imageNames) saveLocked() {
	err := store.PutValue(n.store, store.ImageNames, n.services)
	n.health.WarnIf("image names", err != nil, "the services that are named by their image were not stored: %v", err)
}
