package state

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// AllServices is the name of [All] in requests, the policy history and replicated keys.
const AllServices = "*"

// All is the key of the mode of all services. Its value learn is the emergency switch.
var All identity.Service

// MaxModes limits the services that have a mode of their own.
const MaxModes = 100_000

// Setting returns the mode that a command has set for a service or for [All], or nil.
func (m *Modes) Setting(s identity.Service) *policy.Mode {
	if s != All {
		return m.OwnOf(s)
	}
	if mode := m.Default; m.DefaultSet {
		return &mode
	}
	return nil
}

// KeyName returns the name of a service, or [AllServices] for [All].
func KeyName(s identity.Service) string {
	if s == All {
		return AllServices
	}
	return s.String()
}

// ParseKey parses the result of [KeyName].
func ParseKey(name string) (identity.Service, error) {
	if name == AllServices {
		return All, nil
	}
	return identity.ParseService(name)
}

// clone returns a copy whose settings can be edited.
func (m *Modes) clone() *Modes {
	next := *m
	next.Own = map[identity.Service]policy.Mode{}
	maps.Copy(next.Own, m.Own)
	if m.Switch != nil {
		next.Switch = &Switch{m.Switch.Since, m.Switch.Who, maps.Clone(m.Switch.Covered)}
	}
	return &next
}

// set changes one setting of a clone.
func (m *Modes) set(s identity.Service, mode *policy.Mode) {
	switch {
	case s == All && mode == nil:
		m.Default = m.cfg.Default
		m.DefaultSet = false
	case s == All:
		m.Default = *mode
		m.DefaultSet = true
	case mode == nil:
		delete(m.Own, s)
	default:
		m.Own[s] = *mode
	}
}

// Edit returns a copy in which each key has the given [Modes.Setting]; nil removes a setting. Giving [All] the mode learn
// turns the emergency switch on, and any other value for All turns it off. If an edit turns the switch on, the settings
// that the edit removes are kept under the switch, and return when it is lifted.
func (m *Modes) Edit(settings map[identity.Service]*policy.Mode) *Modes {
	staysInEffect := func(s identity.Service, _ policy.Mode) bool {
		mode, given := settings[s]
		removed := given && mode == nil
		return !removed
	}
	base := m
	switch all, given := settings[All]; {
	case !given: // the switch stays as it is
	case all == nil || *all != policy.Learn:
		base = m.Lifted()
	case !m.Emergency():
		base = m.SwitchedOn(time.Time{}, "", staysInEffect)
	}
	next := base.clone()
	for s, mode := range settings {
		next.set(s, mode)
	}
	return next.indexed()
}

// With returns a copy after the command that gives services a mode. nil means all services, without exceptions; with
// mode learn, that is the emergency switch.
func (m *Modes) With(services []identity.Service, mode policy.Mode) *Modes {
	if services == nil && mode == policy.Learn {
		return m.SwitchedOn(time.Time{}, "", nil).clone()
	}
	next := m.Overruled(services).clone()
	if services == nil {
		next.Own = nil
		next.Default = mode
		next.DefaultSet = true
		next.Switch = nil
	}
	for _, s := range services {
		next.Own[s] = mode
	}
	return next.indexed().WithMembers(m.onlyApplications(services))
}

// Unset returns a copy in which services have their declared modes. nil means all services.
func (m *Modes) Unset(services []identity.Service) *Modes {
	next := m.Overruled(services).clone()
	if services == nil {
		next.Own = nil
		next.Default = m.cfg.Default
		next.DefaultSet = false
		next.Switch = nil
	}
	for _, s := range services {
		named := func(key identity.Service, _ policy.Mode) bool {
			isMember := key.Namespace == s.Namespace && strings.HasSuffix(key.Name, memberOf+s.Name)
			return key == s || isMember
		}
		maps.DeleteFunc(next.Own, named)
		if next.Switch != nil {
			maps.DeleteFunc(next.Switch.Covered, named)
		}
	}
	return next.indexed()
}

// WithLabels returns a copy in which a Namespace declares the given modes.
func (m *Modes) WithLabels(namespace string, modes map[string]policy.Mode) *Modes {
	next := *m
	next.Labels = Labels{}
	maps.Copy(next.Labels, m.Labels)
	if len(modes) == 0 {
		delete(next.Labels, namespace)
	} else {
		next.Labels[namespace] = modes
	}
	return &next
}

// ModeChange is a [Modes.Setting] before and after a change.
type ModeChange struct {
	Service       identity.Service
	Before, After *policy.Mode
}

// Key returns the [KeyName] of the service.
func (c ModeChange) Key() string { return KeyName(c.Service) }

// EqualModes reports whether two settings are equal.
func EqualModes(a, b *policy.Mode) bool {
	if a == nil || b == nil {
		return a == b
	}
	return *a == *b
}

// DiffModes lists the settings that differ, sorted by service and with [All] last.
func DiffModes(before, after *Modes) (out []ModeChange) {
	if before == after {
		return nil
	}
	for _, s := range Keys(before, after) {
		c := ModeChange{Service: s, Before: before.Setting(s), After: after.Setting(s)}
		if !EqualModes(c.Before, c.After) {
			out = append(out, c)
		}
	}
	return out
}

// sortedKeys returns the keys of two maps.
func sortedKeys[V any](a, b map[string]V) []string {
	return ordered.Union(slices.Collect(maps.Keys(a)), slices.Collect(maps.Keys(b)))
}
