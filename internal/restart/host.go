package restart

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// Member is a container in its engine's list.
type Member struct {
	ID, Name string
	Labels   map[string]string
	Needs    []string // the IDs or names of the containers whose restart breaks it, as with a shared network
	Stopped  bool
}

// Host is the containers of one engine at one moment.
type Host struct {
	neededBy map[string][]Member // by ID or name
	replicas map[composeKey]int
	stopped  map[composeKey]bool // one of the replicas
}

// NewHost indexes a list of containers.
func NewHost(list []Member) *Host {
	h := &Host{neededBy: map[string][]Member{}, replicas: map[composeKey]int{}, stopped: map[composeKey]bool{}}
	for _, m := range list {
		for _, needed := range m.Needs {
			h.neededBy[needed] = append(h.neededBy[needed], m)
		}
		if key, isService := keyOf(m.Labels); isService {
			h.replicas[key]++
			h.stopped[key] = h.stopped[key] || m.Stopped
		}
	}
	return h
}

// Sharers returns the names of the containers that have to start again after m, in that order.
func (h *Host) Sharers(m Member) (names []string) {
	for _, sharer := range h.withDependents(m)[1:] {
		if !sharer.Stopped {
			names = append(names, sharer.Name)
		}
	}
	return names
}

// withDependents returns m and the containers that need it, also indirectly. Each follows one that it needs.
func (h *Host) withDependents(m Member) []Member {
	list := []Member{m}
	for i := 0; i < len(list); i++ {
		direct := slices.Concat(h.neededBy[list[i].ID], h.neededBy[list[i].Name])
		slices.SortFunc(direct, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
		for _, d := range direct {
			if !slices.ContainsFunc(list, func(o Member) bool { return o.ID == d.ID }) {
				list = append(list, d)
			}
		}
	}
	return list
}

// Recreation returns how Compose replaces a container and those that need it. It is nil unless the same files have
// created all of them: any other would still refer to the deleted container, and could not even restart. It is also nil if
// one of them or of their replicas is stopped, because Compose would start it.
func (h *Host) Recreation(m Member) *api.Recreation {
	own, _ := keyOf(m.Labels)
	replicas := map[string]int{}
	for _, d := range h.withDependents(m) {
		key, isService := keyOf(d.Labels)
		if !isService || key.project != own.project || h.stopped[key] {
			return nil
		}
		replicas[key.service] = max(h.replicas[key], 1)
	}
	return own.project.recreation(m.Labels[composeVersion], replicas)
}
