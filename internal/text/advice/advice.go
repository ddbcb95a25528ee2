// Package advice defines the commands that a result suggests. Each states its purpose, so that a script can choose one and
// a test can check its effect. A result lists them in the field "advice", with the narrowest remedy first.
package advice

import "slices"

// Undeniable explains why a result does not advise "deny" for a call.
const Undeniable = "a denial would not reliably block it"

// ToReadmit introduces a command with the purpose [Readmit]. A node may have been forgotten to keep it out.
const ToReadmit = "if the forgotten node should rejoin the cluster: "

// Advice is a command that does what its purpose states, and nothing else.
type Advice struct {
	Command string  `json:"command"` // one line for a shell, without placeholders
	Purpose Purpose `json:"purpose"`

	// The subjects of the purpose. They have stored names, even if the command has display names.
	Calls    []Call   `json:"calls,omitempty"`
	Services []string `json:"services,omitempty"` // empty means all services
	Change   uint64   `json:"change,omitempty"`

	// MayBlock has further calls that a denial stops as long as they lead to the same address as when they were last seen.
	MayBlock []Call `json:"mayBlock,omitempty"`
}

// String returns the command.
func (a Advice) String() string { return a.Command }

// Among returns the advice among the arguments of a formatted message.
func Among(args []any) (list []Advice) {
	for _, arg := range args {
		if a, isAdvice := arg.(Advice); isAdvice {
			list = append(list, a)
		}
	}
	return list
}

// Inspecting returns the advice to run a command that only prints information.
func Inspecting(command string) Advice { return Advice{Command: command, Purpose: Inspect} }

// Merge appends the advice whose command a list lacks. It does not modify the list's array, which copies may share.
func Merge(list []Advice, more ...Advice) []Advice {
	for _, a := range more {
		if !slices.ContainsFunc(list, func(other Advice) bool { return other.Command == a.Command }) {
			list = append(slices.Clip(list), a)
		}
	}
	return list
}

// Purpose is the effect that a suggested command has on calls.
type Purpose string

// The purposes.
const (
	Inspect Purpose = "inspect" // prints information, and changes nothing
	Record  Purpose = "record"  // stores a decision or an acknowledgement, and changes no verdict
	Allow   Purpose = "allow"   // allows Calls, and no others
	Deny    Purpose = "deny"    // denies Calls, and no others except those of MayBlock
	Undo    Purpose = "undo"    // restores the verdicts that Change replaced

	Protect    Purpose = "protect"    // takes the next step toward enforcing Services, and blocks no learned call
	Restrict   Purpose = "restrict"   // is like Protect, but blocks what an answer or an accepted risk gives up
	Enforce    Purpose = "enforce"    // makes Services block the calls that policy denies, and opens nothing
	Open       Purpose = "open"       // makes Services stop blocking, and blocks nothing
	Quarantine Purpose = "quarantine" // blocks the calls of Services, and opens nothing
	Release    Purpose = "release"    // ends the quarantine of Services, and blocks nothing
	Detach     Purpose = "detach"     // takes quarantined pods out of their Kubernetes Services, and opens nothing
	Relabel    Purpose = "relabel"    // gives the pods of Services the labels with which they were last protected
	Apply      Purpose = "apply"      // applies or deletes policies, whose effect the result has shown

	Restart Purpose = "restart" // restarts Services, after which all their calls still pass
	Repair  Purpose = "repair"  // repairs a node or the installation, and changes no policy or mode
	Readmit Purpose = "readmit" // lets a forgotten node rejoin the cluster, and changes no policy or mode
)

// Call is a kind of connection, or the lookup of a name. An end is a service, a DNS name, an address or a network.
type Call struct {
	Client   string `json:"client"`
	Server   string `json:"server"`
	Protocol string `json:"protocol"` // "lookup" for a lookup, which has no port
	Port     uint16 `json:"port,omitempty"`
	EndPort  uint16 `json:"endPort,omitempty"` // the last port of a range
}
