package api

// The kinds of a [Warning]. A warning that fits none of them has an empty kind.
const (
	WarningKernel    = "kernel"          // the kernel lacks a feature
	WarningInterface = "interface"       // an interface of a workload has no guard on the node
	WarningMachine   = "virtual-machine" // a virtual machine uses an interface without a guard, so ingress policy has no effect
	WarningClients   = "clients"         // some clients cannot be identified, so policies mistake them for others
	WarningConfig    = "config"          // the configuration is invalid, and the daemon runs with its last valid one
)

// Warning describes one of the warnings of a status.
type Warning struct {
	Text     string `json:"text"`               // as in the list of warnings
	Kind     string `json:"kind,omitempty"`     // kernel, interface, virtual-machine, clients or config; empty for other warnings
	Workload string `json:"workload,omitempty"` // interface, virtual-machine: "namespace/name"; the first one if several have the same reason
	Reason   string `json:"reason,omitempty"`   // interface, virtual-machine: the problem, in a text that workloads can share
}

// SetWarnings replaces the warnings and their details.
func (s *Status) SetWarnings(list []Warning) {
	s.WarningDetails = list
	s.Warnings = nil
	for _, w := range list {
		s.Warnings = append(s.Warnings, w.Text)
	}
}
