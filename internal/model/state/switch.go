package state

import (
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Switch is the emergency switch (bulkhead mode --all learn) while it is on. It covers the modes that commands set
// before it: they are moved to Covered and have no effect until the switch is lifted.
//
// The other fields of [Modes] have the settings in effect: the default mode learn, and the modes that were set after the
// switch. Earlier releases keep only those fields, so Modes.Switch is nil if such a release turned the switch on.
type Switch struct {
	Since   time.Time // zero in a plan that turns it on
	Who     string
	Covered map[identity.Service]policy.Mode // by service, or [All]
}

// Same reports whether two switches were turned on by the same command, or are both nil.
func (s *Switch) Same(o *Switch) bool {
	if s == nil || o == nil {
		return s == o
	}
	return s.Since.Equal(o.Since) && s.Who == o.Who
}

// Equal reports whether two switches are the same and cover the same settings.
func (s *Switch) Equal(o *Switch) bool {
	if s == o {
		return true
	}
	return s.Same(o) && maps.Equal(s.Covered, o.Covered)
}

// Emergency reports whether the emergency switch is on.
func (m *Modes) Emergency() bool { return m.DefaultSet && m.Default == policy.Learn }

// Lifted returns the modes that would apply had the Switch never been turned on.
func (m *Modes) Lifted() *Modes {
	if m.Switch == nil {
		return m
	}
	next := m.clone()
	next.Switch = nil
	next.set(All, m.Underlying(All))
	for s := range m.Switch.Covered {
		next.set(s, m.Underlying(s))
	}
	return next
}

// Underlying returns the [Modes.Setting] that a key has once the Switch is lifted.
func (m *Modes) Underlying(s identity.Service) *policy.Mode {
	if !m.covers(s) {
		return m.Setting(s)
	}
	if mode, set := m.Switch.Covered[s]; set {
		return &mode
	}
	return nil
}

// covers reports whether the Switch decides instead of the setting of a key.
func (m *Modes) covers(s identity.Service) bool {
	return m.Switch != nil && m.OwnOf(s) == nil
}

// SwitchedOn returns a copy in which the switch is on and covers the settings. later reports whether a setting was made
// after the switch and so stays in effect; if it is nil, none does. If nothing changes, SwitchedOn returns the receiver.
func (m *Modes) SwitchedOn(since time.Time, who string, later func(identity.Service, policy.Mode) bool) *Modes {
	lifted := m.Lifted()
	next := m.clone()
	next.Own = map[identity.Service]policy.Mode{}
	next.Switch = &Switch{since, who, map[identity.Service]policy.Mode{}}
	next.Default = policy.Learn
	next.DefaultSet = true
	if lifted.DefaultSet {
		next.Switch.Covered[All] = lifted.Default
	}
	for s, mode := range lifted.Own {
		if later == nil || !later(s, mode) {
			next.Switch.Covered[s] = mode
			continue
		}
		next.Own[s] = mode
		// Keep the setting that was covered before the later one was made, so that a rollback can return to it.
		if m.Switch != nil && !m.covers(s) {
			if earlier, set := m.Switch.Covered[s]; set {
				next.Switch.Covered[s] = earlier
			}
		}
	}
	if next.Switch.Same(m.Switch) && maps.Equal(next.Own, m.Own) {
		return m
	}
	return next
}

// Rewrite returns a copy in which each key has the given [Modes.Underlying] setting. Unlike [Modes.Edit], it neither
// overrides the switch nor turns it on or off.
func (m *Modes) Rewrite(settings map[identity.Service]*policy.Mode) *Modes {
	next := m.clone()
	for s, mode := range settings {
		switch {
		case !m.covers(s):
			next.set(s, mode)
		case mode != nil:
			next.Switch.Covered[s] = *mode
		}
		if mode == nil && m.Switch != nil {
			delete(next.Switch.Covered, s)
		}
	}
	return next.indexed()
}

// Keys lists the keys that have a setting in any of the modes, covered or not. They are sorted and end with [All].
func Keys(list ...*Modes) []identity.Service {
	var keys []identity.Service
	for _, m := range list {
		keys = slices.AppendSeq(keys, maps.Keys(m.Own))
		if m.Switch != nil {
			keys = slices.AppendSeq(keys, maps.Keys(m.Switch.Covered))
		}
	}
	keys = slices.DeleteFunc(keys, func(s identity.Service) bool { return s == All })
	slices.SortFunc(keys, resolve.CompareServices)
	return append(slices.Compact(keys), All)
}
