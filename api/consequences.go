package api

// Consequence is one result of a change that its author may not have intended.
type Consequence struct {
	Kind      string `json:"kind"`                // one of the Consequence constants
	Service   string `json:"service,omitempty"`   // the running or recent service that it concerns, unless it has a Call
	Direction string `json:"direction,omitempty"` // of a change in isolation: ingress or egress
	Call      *Edge  `json:"call,omitempty"`
	Cause     string `json:"cause,omitempty"` // the policy, rule, mode or node that leads to it

	// Latent means that it decides no packet yet, because of the modes. A broken call, for example, only raises alerts.
	Latent bool `json:"latent,omitempty"`

	Unintended bool   `json:"unintended,omitempty"` // the request does not state it, so its author should confirm it
	Text       string `json:"text,omitempty"`       // the end of the sentence "the change would ..."
}

// The kinds of a [Consequence].
const (
	ConsequenceBreaks           = "breaks"            // an observed call is denied
	ConsequenceBreaksLookup     = "breaks-lookup"     // an observed lookup that led to no call gets NXDOMAIN
	ConsequenceBreaksPlanned    = "breaks-planned"    // a call that a user has allowed, and that has had no traffic, is denied
	ConsequenceLiftsDenial      = "lifts-denial"      // policy allows a call that a user has denied
	ConsequenceKeepsOpen        = "keeps-open"        // such a call passes because an end is open, and gets a rule there
	ConsequenceIncomplete       = "incomplete"        // calls that are missing from the preview may be denied
	ConsequenceEnforces         = "enforces"          // a service enters mode enforce
	ConsequenceEndsEnforcement  = "ends-enforcement"  // a service leaves mode enforce
	ConsequenceIsolates         = "isolates"          // a direction of a service gets its first isolating policy
	ConsequenceEndsIsolation    = "ends-isolation"    // it loses its last one
	ConsequenceRestrictsLookups = "restricts-lookups" // a service may look up only listed names
	ConsequenceOpensLookups     = "opens-lookups"     // it loses its last list
	ConsequenceClosesNode       = "closes-node"       // the node of a service becomes an ordinary client
	ConsequenceOpensNode        = "opens-node"        // it may call every port again
)
