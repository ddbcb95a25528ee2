package desired

import (
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/config"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// AllServices stands for every service in a request.
const AllServices = "*"

// maxModes limits the services that have a mode of their own.
const maxModes = 100_000

// Modes has the mode of each service. It is immutable.
type Modes struct {
	Own        map[identity.Service]policy.Mode
	Default    policy.Mode // of every service that is not in own
	DefaultSet bool        // standard was set by a call; else it is the configuration's
	labels     modeLabels
	cfg        *config.Config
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

// Of returns the mode of a service. Modes set by command come first: its own, that of its application (see
// applications.go), and that of all services. Otherwise it has its [Modes.Declared] mode.
func (m *Modes) Of(s identity.Service) policy.Mode {
	if mode, set := m.Own[s]; set {
		return mode
	}
	if mode, set := m.Own[m.Follows(s)]; set {
		return mode
	}
	return m.inherited(s)
}

// inherited returns the mode of a service if no command names it or its application.
func (m *Modes) inherited(s identity.Service) policy.Mode {
	if m.DefaultSet {
		return m.Default
	}
	return m.Declared(s)
}

// defaultOf returns the mode of the services of a namespace that have no exception.
func (m *Modes) defaultOf(namespace string) policy.Mode {
	return m.inherited(identity.Service{Namespace: namespace})
}

// enforcesIn reports whether any service of a namespace can be in mode enforce.
func (m *Modes) enforcesIn(namespace string) bool {
	for s, mode := range m.Own {
		if mode == policy.Enforce && s.Namespace == namespace {
			return true
		}
	}
	for _, mode := range m.labels[namespace] {
		if mode == policy.Enforce && !m.DefaultSet {
			return true
		}
	}
	return m.defaultOf(namespace) == policy.Enforce
}

// Named lists the services that a command or an annotation names, whether or not they run. A labeled namespace is
// listed as a service without a name.
func (m *Modes) Named() []identity.Service {
	out := slices.Collect(maps.Keys(m.Own))
	for namespace, modes := range m.labels {
		for name := range modes {
			out = append(out, identity.Service{Namespace: namespace, Name: name})
		}
	}
	return out
}

// clone returns a copy whose Own can be edited.
func (m *Modes) clone() *Modes {
	next := *m
	next.Own = map[identity.Service]policy.Mode{}
	maps.Copy(next.Own, m.Own)
	return &next
}

// with returns a copy with a mode for the services. nil sets the default and removes all exceptions.
func (m *Modes) with(services []identity.Service, mode policy.Mode) *Modes {
	next := m.clone()
	if services == nil {
		next.Own, next.Default, next.DefaultSet = nil, mode, true
	}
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

// unsetModes removes the modes that commands have set for the named services, so that their declared modes apply.
func (p *Plan) unsetModes(names []string) error {
	services, err := ParseServices(names)
	if err != nil {
		return err
	}
	if len(names) == 0 {
		return api.Errorf(api.BadRequest, "mode %s needs the names of services; * is all", api.ModeDefault)
	}
	next := p.Modes.clone()
	if services == nil {
		next.Own, next.Default, next.DefaultSet = nil, next.cfg.DefaultMode, false
	}
	for _, s := range services {
		maps.DeleteFunc(next.Own, func(key identity.Service, _ policy.Mode) bool {
			return key == s || key.Namespace == s.Namespace && strings.HasSuffix(key.Name, memberOf+s.Name)
		})
	}
	p.Modes = next
	return nil
}
