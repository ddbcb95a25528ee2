package state

import (
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// Settings made by command take precedence over Kubernetes objects and chart values, but kubectl and Helm do not show
// them. This file describes the differences.

// CommandWarnings describes the settings made by command in a Kubernetes cluster. The emergency switch has its own
// warning.
func (s *State) CommandWarnings() []string {
	m := s.Modes
	if !m.cfg.Kubernetes {
		return nil
	}
	var out, local []string
	if m.DefaultSet && !m.Emergency() {
		out = append(out, m.defaultOverride())
	}
	own := m.ownOverrides(func(identity.Service) bool { return true })
	if more := len(own) - MaxReported; more > 0 {
		own = append(own[:MaxReported], fmt.Sprintf("%s set by command also override Kubernetes; see: bulkhead mode", count.Of(more, "more mode", "more modes")))
	}
	for ref, p := range s.Policies.ByRef {
		if p.From == SourceAPI {
			local = append(local, ref.String())
		}
	}
	for service, mode := range m.Own {
		if !IsMembership(service) && mode == m.Declared(service) {
			local = append(local, "the mode of "+service.String())
		}
	}
	if slices.Sort(local); len(local) > 0 {
		own = append(own, "set by command, so kubectl does not show them and they are lost with the nodes' state: "+
			apirow.FirstNames(local)+"; move them to the Kubernetes API: kubectl bulkhead export")
	}
	return append(out, own...)
}

// OverridesIn describes the commands that override the declared modes of a namespace.
func (m *Modes) OverridesIn(namespace string) []string {
	var out []string
	differs := func(name string) bool {
		return m.Declared(identity.Service{Namespace: namespace, Name: name}) != m.Default
	}
	if m.DefaultSet && (differs("") || slices.ContainsFunc(slices.Collect(maps.Keys(m.Labels[namespace])), differs)) {
		out = append(out, m.defaultOverride())
	}
	return append(out, m.ownOverrides(func(s identity.Service) bool { return s.Namespace == namespace })...)
}

func (m *Modes) defaultOverride() string {
	if m.Emergency() {
		return "the emergency switch overrides all mode labels and chart values; to lift it: bulkhead mode --lift"
	}
	return fmt.Sprintf("a mode set by command (bulkhead mode --all %s) overrides all mode labels and chart values; remove it: bulkhead mode --all default", m.Default)
}

// Override explains why a service does not have the mode that Kubernetes declares, or returns "".
func (m *Modes) Override(s identity.Service) string {
	if declared := m.Declared(s); m.cfg.Kubernetes && declared != m.Of(s) {
		return fmt.Sprintf("a command overrides mode %s from Kubernetes", declared)
	}
	return ""
}

func (m *Modes) ownOverrides(include func(identity.Service) bool) []string {
	var out []string
	for s, mode := range m.Own {
		if !include(s) || IsMembership(s) {
			continue
		}
		if declared := m.Declared(s); declared != mode {
			out = append(out, fmt.Sprintf("%s is in mode %s by command, which overrides mode %s from Kubernetes; remove it: bulkhead mode %[1]s default", s, mode, declared))
		}
	}
	slices.Sort(out)
	return out
}
