package api

// Protection describes the rules that a workload's node has confirmed as active. Until the node confirms a mode or a
// policy, that setting is desired but may not be in effect. The protection of a service is that of its weakest workload.
type Protection struct {
	Status string `json:"status"`           // enforced, open, unconfirmed or unprotected
	Reason string `json:"reason,omitempty"` // why it is not enforced
}

// The values of Protection.Status.
const (
	ProtectionEnforced    = "enforced"    // its node has confirmed rules that enforce the policies
	ProtectionOpen        = "open"        // its rules allow everything: no policy selects it, or its mode is not enforce
	ProtectionUnconfirmed = "unconfirmed" // its node has not confirmed the desired rules, so the active ones are unknown
	ProtectionNone        = "unprotected" // it has no rules
)

// Restrictions describes what the policies of a service restrict for all of its workloads, or for its next one if none runs.
// They block calls only in mode enforce.
type Restrictions struct {
	Ingress    bool `json:"ingress,omitempty"` // this direction is isolated
	Egress     bool `json:"egress,omitempty"`
	Lookups    bool `json:"lookups,omitempty"`    // it may look up only some names
	Node       bool `json:"node,omitempty"`       // its node is an ordinary client
	Quarantine bool `json:"quarantine,omitempty"` // it is cut off, whatever its policies and its mode are

	AnyClient  bool `json:"anyClient,omitempty"`  // a rule allows every pod on some port
	AnyAddress bool `json:"anyAddress,omitempty"` // a rule allows every outside address on some port, or the nodes that forward it

	// Gap is why it does not count as enforced. It is empty if its nodes have confirmed rules that isolate it in mode
	// enforce, and its next workload would have such rules too.
	Gap string `json:"gap,omitempty"`
}

// OpenToAll reports whether the policies let every pod or every outside address call some port.
func (r *Restrictions) OpenToAll() bool { return !r.Ingress || r.AnyClient || r.AnyAddress }
