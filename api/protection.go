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
