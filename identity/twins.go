package identity

import (
	"hash/fnv"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// Twins lists the other long-running services of a namespace whose pod templates have the same lasting labels as those of
// s, so that a selector of their own labels matches both. A renamed Deployment is a twin of the old one.
func (ix *Index) Twins(s Service) []Service {
	m := ix.registry
	m.mu.RLock()
	defer m.mu.RUnlock()
	r := m.spaces[s.Namespace][s.Name]
	if r == nil || len(m.byTemplate[r.template]) < 2 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(m.byTemplate[r.template]), func(o Service) bool { return o == s })
}

// maxTwins limits the services that are indexed for one template.
const maxTwins = 64

// noTemplate is the template hash of a service that cannot have twins.
const noTemplate = 0

// templateHash returns a hash of the namespace and of the labels that outlast a release. It returns noTemplate if the
// service has no such labels, or is not managed by a controller of long-running workloads.
func (r *Remembered) templateHash() uint64 {
	controlled := naming.HasControllerLabels(r.Labels) || slices.ContainsFunc(r.Varying, naming.IsControllerLabel)
	if r.Runs || !controlled {
		return noTemplate
	}
	h := fnv.New64a()
	h.Write([]byte(r.Namespace))
	lasting := false
	for _, key := range sortedKeys(r.Labels) {
		value := r.Labels[key]
		if isCandidate(key, value) && (naming.IsStable(key, r.Labels) || isInName(key, value, r.Name)) {
			h.Write([]byte("\x00" + key + "=" + value))
			lasting = true
		}
	}
	if !lasting {
		return noTemplate
	}
	return h.Sum64()
}

func (m *registry) indexTemplateLocked(r *Remembered) {
	r.template = r.templateHash()
	if r.template != noTemplate && len(m.byTemplate[r.template]) < maxTwins {
		m.byTemplate[r.template] = append(m.byTemplate[r.template], r.Service())
	}
}

func (m *registry) unindexTemplateLocked(r *Remembered) {
	remaining := slices.DeleteFunc(m.byTemplate[r.template], func(s Service) bool { return s == r.Service() })
	if len(remaining) == 0 {
		delete(m.byTemplate, r.template)
	} else {
		m.byTemplate[r.template] = remaining
	}
}
