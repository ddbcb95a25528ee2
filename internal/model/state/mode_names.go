package state

import (
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A script or a Namespace may set a mode under the name that another release gave to a service. That mode applies unless
// the service has one under its present name. See [identity.Workload.OtherNames].

// commandedByOtherName returns the strictest mode that commands have set under the other names of w, or of s if w is nil.
func (m *Modes) commandedByOtherName(s identity.Service, w *identity.Workload) (mode policy.Mode, set bool) {
	if len(m.Own) == 0 {
		return mode, false
	}
	for _, name := range m.otherNames(s, w) {
		if own, found := m.Own[identity.Service{Namespace: s.Namespace, Name: name}]; found {
			mode, set = max(mode, own), true
		}
	}
	return mode, set
}

// annotatedByOtherName is like commandedByOtherName for the annotations of the namespace.
func (m *Modes) annotatedByOtherName(s identity.Service, w *identity.Workload) (mode policy.Mode, set bool) {
	annotations := m.Labels[s.Namespace]
	if len(annotations) == 0 {
		return mode, false
	}
	for _, name := range m.otherNames(s, w) {
		if own, found := annotations[name]; found {
			mode, set = max(mode, own), true
		}
	}
	return mode, set
}

func (m *Modes) otherNames(s identity.Service, w *identity.Workload) []string {
	if w != nil && w.Service == s {
		return w.OtherNames()
	}
	if r := m.catalog.Remembered(s); r != nil {
		return r.OtherNames
	}
	return nil
}
