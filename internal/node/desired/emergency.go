package desired

import "github.com/bulkhead-firewall/bulkhead/policy"

// Emergency reports whether the emergency switch (bulkhead mode --all learn) is on. The switch overrides every mode
// that is declared in the configuration or in Kubernetes. It removes the modes in Own, so any that are there now
// were set by command afterwards and take precedence over it.
//
// It is stored and replicated as the default mode, which nodes of every version apply.
func (m *Modes) Emergency() bool { return m.DefaultSet && m.Default == policy.Learn }

// Emergency reports whether the emergency switch is on. See [Modes.Emergency].
func (s *Snapshot) Emergency() bool { return s.Modes.Emergency() }
