package desired

import (
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// AllServices stands for every service in a request.
const AllServices = "*"

// maxModes limits the services that have a mode of their own.
const maxModes = 100_000

// Modes has the mode of each service. It is immutable.
type Modes struct {
	Own        map[identity.Service]policy.Mode
	Default    policy.Mode            // of every service that is not in own
	DefaultSet bool                   // standard was set by a call; else it is the configuration's
	spaces     map[string]policy.Mode // by namespace: the configuration's instead of standard
	index      *identity.Index
}

// OwnOf is the mode that a service was given, or nil.
func (m *Modes) OwnOf(s identity.Service) *policy.Mode {
	if mode, set := m.Own[s]; set {
		return &mode
	}
	return nil
}

// ExplicitDefault returns the default mode if it was set through the API, or nil.
func (m *Modes) ExplicitDefault() *policy.Mode {
	if !m.DefaultSet {
		return nil
	}
	standard := m.Default
	return &standard
}

// Of returns the mode of a service. In order of precedence: its own mode, that of its application (see
// applications.go), a default set through the API, the configured mode of
// its namespace, the configured default.
func (m *Modes) Of(s identity.Service) policy.Mode {
	if mode, set := m.Own[s]; set {
		return mode
	}
	if mode, set := m.Own[m.Follows(s)]; set {
		return mode
	}
	return m.defaultOf(s.Namespace)
}

// defaultOf returns the mode of the services of a namespace that have no exception.
func (m *Modes) defaultOf(namespace string) policy.Mode {
	if mode, set := m.spaces[namespace]; set && !m.DefaultSet {
		return mode
	}
	return m.Default
}

// enforcesIn reports whether any service of a namespace can be in mode enforce.
func (m *Modes) enforcesIn(namespace string) bool {
	for s, mode := range m.Own {
		if mode == policy.Enforce && s.Namespace == namespace {
			return true
		}
	}
	return m.defaultOf(namespace) == policy.Enforce
}

// with returns a copy with a mode for the services. nil sets the default and removes all exceptions.
func (m *Modes) with(services []identity.Service, mode policy.Mode) *Modes {
	if services == nil {
		return &Modes{Default: mode, DefaultSet: true, spaces: m.spaces, index: m.index}
	}
	next := &Modes{Own: map[identity.Service]policy.Mode{}, Default: m.Default, DefaultSet: m.DefaultSet, spaces: m.spaces, index: m.index}
	maps.Copy(next.Own, m.Own)
	for _, s := range services {
		next.Own[s] = mode
	}
	return next
}

// ModeOf returns the mode of a peer's service. A bare pod does not get the exception of a controller's service by
// copying its labels.
func (m *Modes) ModeOf(p identity.Peer) policy.Mode {
	mode := m.ModeOfEnd(flow.EndOf(p))
	if p.Kind == identity.Pod && p.Workload != nil && m.index.IsStray(p.Workload) {
		return max(mode, m.defaultOf(p.Workload.Namespace))
	}
	return mode
}

// ModeOfEnd returns the mode of an end of an edge. Ends that are not workloads enforce nothing.
func (m *Modes) ModeOfEnd(e flow.End) policy.Mode {
	if e.Kind != identity.Pod {
		return policy.Learn
	}
	return m.Of(e.Service)
}

// ParseServices parses the service names of a request. It returns nil for all services.
func ParseServices(names []string) ([]identity.Service, error) {
	if slices.Contains(names, AllServices) {
		return nil, nil
	}
	out := make([]identity.Service, 0, len(names))
	for _, name := range names {
		s, err := identity.ParseService(name)
		if err != nil {
			return nil, api.Errorf(api.BadRequest, "%v", err)
		}
		out = append(out, s)
	}
	return out, nil
}

// SetOwnMode sets the mode of one service, or removes it if mode is nil.
func (p *Plan) SetOwnMode(s identity.Service, mode *policy.Mode) {
	p.Modes = p.Modes.as(&past{own: map[identity.Service]*policy.Mode{s: mode}}, p.Modes.Default)
}
