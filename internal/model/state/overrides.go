package state

import (
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// Settings made by command take precedence over Kubernetes objects and chart values, but kubectl and Helm do not show
// them. This file describes the differences.

// SwitchOverride is the warning for a mode that Kubernetes declares while the emergency switch is on.
const SwitchOverride = "the emergency switch overrides all mode labels and chart values; to lift it: bulkhead mode --lift"

// CommandWarnings describes the settings made by command in a Kubernetes cluster. The emergency switch has its own
// warning.
func (s *State) CommandWarnings() (out []string) {
	m := s.Modes
	if !m.cfg.Kubernetes {
		return nil
	}
	if m.DefaultSet && !m.Emergency() {
		out = append(out, m.defaultOverride())
	}
	overrides := m.ownOverrides(func(identity.Service) bool { return true })
	out = append(out, overrides[:min(len(overrides), MaxReported)]...)
	if omitted := len(overrides) - MaxReported; omitted > 0 {
		out = append(out, count.Of(omitted, "more mode", "more modes")+" set by command also override Kubernetes; see: bulkhead mode")
	}
	if names := s.onlyOnNodes(); len(names) > 0 {
		out = append(out, "set by command, so kubectl does not show them and they are lost with the nodes' state: "+
			apirow.FirstNames(names)+"; move them to the Kubernetes API: kubectl bulkhead export")
	}
	return out
}

// onlyOnNodes names the policies that the nodes store, and the modes set by command that override nothing, sorted.
func (s *State) onlyOnNodes() (names []string) {
	for ref, p := range s.Policies.ByRef {
		if p.From == SourceAPI {
			names = append(names, ref.String())
		}
	}
	for service, mode := range s.Modes.Own {
		if !IsMembership(service) && mode == s.Modes.Declared(service) {
			names = append(names, "the mode of "+service.String())
		}
	}
	slices.Sort(names)
	return names
}

// OverridesIn describes the commands that override the declared modes of a namespace.
func (m *Modes) OverridesIn(namespace string) []string {
	var out []string
	differs := func(name string) bool {
		return m.Declared(identity.Service{Namespace: namespace, Name: name}) != m.Default
	}
	declared := slices.Collect(maps.Keys(m.Labels[namespace]))
	if m.DefaultSet && (differs("") || slices.ContainsFunc(declared, differs)) {
		out = append(out, m.defaultOverride())
	}
	return append(out, m.ownOverrides(func(s identity.Service) bool { return s.Namespace == namespace })...)
}

func (m *Modes) defaultOverride() string {
	if m.Emergency() {
		return SwitchOverride
	}
	return fmt.Sprintf("a mode set by command (bulkhead mode --all %s) overrides all mode labels and chart values; "+
		"to remove it, see: bulkhead mode --help", m.Default)
}

// Override explains why a service does not have the mode that Kubernetes declares, or returns "".
func (m *Modes) Override(s identity.Service) string {
	if declared := m.Declared(s); m.cfg.Kubernetes && declared != m.permanent(s, nil).Mode {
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
			out = append(out, fmt.Sprintf("%s is in mode %s by command, which overrides mode %s from Kubernetes; "+
				"remove it: %s", s, mode, declared, command.Mode(s.String(), "default")))
		}
	}
	slices.Sort(out)
	return out
}
