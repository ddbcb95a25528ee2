package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// An application is all services with the same name label. Whoever deploys a service chooses its labels, so the mode of
// an application relaxes only its members: the services that had the label when an operator set that mode.
//
// A membership is an entry of Modes.Own under a derived name. It is therefore stored, replicated and rolled back
// together with the mode, and older versions pass it on. Its value is not used.
const memberOf = " as a member of "

func membership(s, application identity.Service) identity.Service {
	return identity.Service{Namespace: s.Namespace, Name: s.Name + memberOf + application.Name}
}

// IsMembership reports whether a key of Modes.Own records a membership or a [Response] instead of naming a service.
func IsMembership(key identity.Service) bool { return strings.Contains(key.Name, memberOf) }

// Follows returns the application whose mode a service inherits, even if no mode is set for that application yet. It
// returns zero if the service has its own mode, has no application, or would be relaxed without being a member.
func (m *Modes) Follows(s identity.Service) identity.Service {
	application := m.applicationOf(s)
	if mode, set := m.Own[application]; set && mode < m.inherited(s, nil).Mode {
		if _, member := m.Own[membership(s, application)]; !member {
			return identity.Service{} // the mode would relax a service that is not a member
		}
	}
	return application
}

// applicationOf returns the application in the labels of a service that has no mode of its own, or zero.
func (m *Modes) applicationOf(s identity.Service) identity.Service {
	if _, own := m.Own[s]; own || len(m.Own) == 0 {
		return identity.Service{}
	}
	if r := m.catalog.Remembered(s); r != nil {
		return r.Application()
	}
	return identity.Service{}
}

// WithMembers returns a copy in which the current services of the applications are their members.
func (m *Modes) WithMembers(applications []identity.Service) *Modes {
	relaxed := map[identity.Service]policy.Mode{}
	for _, application := range applications {
		if mode, set := m.Own[application]; set && mode != policy.Enforce {
			relaxed[application] = mode
		}
	}
	if len(relaxed) == 0 {
		return m
	}
	next := m.clone()
	for _, r := range m.catalog.Services() {
		application := m.applicationOf(r.Service())
		if mode, ok := relaxed[application]; ok && m.OwnOf(membership(r.Service(), application)) == nil {
			next.Own[membership(r.Service(), application)] = mode
		}
	}
	return next
}

// onlyApplications returns the names that do not belong to a known service. A name that does is never treated as an
// application, so that relaxing the mode of one service does not relax others.
func (m *Modes) onlyApplications(names []identity.Service) []identity.Service {
	return slices.DeleteFunc(slices.Clone(names), func(s identity.Service) bool { return m.catalog.Remembered(s) != nil })
}

// IgnoredApplication explains why a service does not have the mode of the application in its labels, or returns "".
func (m *Modes) IgnoredApplication(s identity.Service) string {
	application := m.applicationOf(s)
	if application == m.Follows(s) {
		return ""
	}
	return fmt.Sprintf("it has the label of %s, but a label never relaxes a mode; to exempt it too: %s",
		application, command.Mode(s.String(), m.Own[application].String()))
}

// LostModes returns a warning for each running service that has a weaker mode than another release of the same
// program, as after a blue/green deployment, or that has its mode only because of a twin (see borrowedMode).
// Giving the service its own mode clears the warning.
func (m *Modes) LostModes(view *identity.View) map[identity.Service]string {
	strictest := m.strictestReleases()
	out := map[identity.Service]string{}
	checked := map[identity.Service]bool{}
	for _, w := range view.Workloads {
		s := w.Service
		if checked[s] {
			continue
		}
		checked[s] = true
		if text := m.borrowedMode(s); text != "" {
			out[s] = text
		}
		r := m.catalog.Remembered(s)
		if r == nil || m.isNamed(s) {
			continue
		}
		if other, ok := strictest[r.Program()]; ok && m.permanent(other, nil).Mode > m.Of(s) {
			out[s] = fmt.Sprintf("%s is in mode %s, but looks like another release of %s, which is in mode %s; "+
				"set its mode: %s", s, m.Of(s), other, m.Of(other), command.Mode(s.String(), m.Of(other).String()))
		}
	}
	return out
}

// strictestReleases returns the named service with the strictest mode for each program. Among equals, it returns the
// first by name.
func (m *Modes) strictestReleases() map[identity.Program]identity.Service {
	precedes := func(a, b identity.Service) bool {
		if m.Of(a) != m.Of(b) {
			return m.Of(a) > m.Of(b)
		}
		return a.Name < b.Name
	}
	strictest := map[identity.Program]identity.Service{}
	for _, s := range m.Named() {
		r := m.catalog.Remembered(s)
		if r == nil || r.Application().Name == "" {
			continue
		}
		if other, seen := strictest[r.Program()]; !seen || precedes(s, other) {
			strictest[r.Program()] = s
		}
	}
	return strictest
}
