package api

import "time"

// PolicyStats counts the connections that an active policy decided, on the nodes in the scope of the call.
type PolicyStats struct {
	Since time.Time   `json:"since"` // when counting began, which is when this version was applied or first received
	Rules []RuleStats `json:"rules,omitempty"`
	Rest  Hits        `json:"rest"` // connections that the policy isolates and no rule allows

	Uncounted []string `json:"uncounted,omitempty"` // nodes in the scope that did not answer or have another version of the policy

	// UnobservedSeconds is the most time after Since for which the daemon of one node was down. The latest outage ended at Resumed.
	UnobservedSeconds float64   `json:"unobservedSeconds,omitempty"`
	Resumed           time.Time `json:"resumed,omitzero"`
}

// RuleStats counts the connections that one rule decided.
type RuleStats struct {
	Direction string `json:"direction"` // ingress or egress
	Index     int    `json:"index"`     // among the policy's rules of that direction
	Name      string `json:"name,omitempty"`
	Action    string `json:"action"` // allow, deny or pass
	Hits
}

// Hits counts connections or, for UDP, evaluated datagrams. Repeats of a known connection are read from the kernel's
// counters every few seconds.
type Hits struct {
	Allowed   uint64     `json:"allowed"`
	Denied    uint64     `json:"denied"`
	WouldDeny uint64     `json:"wouldDeny,omitempty"` // denied by policy and let through by the mode
	Last      *time.Time `json:"last,omitempty"`      // absent: never
}
