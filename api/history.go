package api

import "time"

// Pending is a generation that is undone at its deadline unless confirmed.
type Pending struct {
	Generation uint64    `json:"generation"`
	Deadline   time.Time `json:"deadline"`
	Seconds    float64   `json:"seconds"` // until then
	Who        string    `json:"who"`
}

// ConfirmRequest confirms the pending change.
type ConfirmRequest struct {
	Generation uint64 `json:"generation,omitempty"` // confirm only this one; 0: whichever is pending
}

// Generation is one change of policies and modes that was applied.
type Generation struct {
	Number  uint64    `json:"number"`
	Time    time.Time `json:"time"`
	Who     string    `json:"who"`           // "root (pid 4711)", or "bulkheadd" for automatic changes
	UID     *uint32   `json:"uid,omitempty"` // of the caller, as the kernel knows it
	PID     int32     `json:"pid,omitempty"`
	Cause   string    `json:"cause"`             // apply, delete, promote, rollback, not confirmed, mode, policyDir, kubernetes, …
	Command string    `json:"command,omitempty"` // for a change by the kubectl plugin: apply, delete, undo of N, …
	Message string    `json:"message,omitempty"` // as given with the change
	State   string    `json:"state,omitempty"`   // pending, confirmed or rolled back; empty if it needed no confirmation
	Files   []string  `json:"files,omitempty"`   // as the caller named them; limited
	Created int       `json:"created"`
	Changed int       `json:"changed"`
	Removed int       `json:"removed"`
	Modes   int       `json:"modes"` // services whose mode changed

	Changes []GenerationChange `json:"changes,omitempty"` // only if a single generation was requested
}

// GenerationChange is the change that one generation made to a policy or to a service's mode.
type GenerationChange struct {
	Name string `json:"name"` // "Policy shop/cart", "Policy shop/cart (shadow)", "mode of shop/cart"
	What string `json:"what"` // created, changed, removed; for a mode "learn → enforce"
	File string `json:"file,omitempty"`

	Before string `json:"before,omitempty"` // the text of the policy, if it existed and is still known
	After  string `json:"after,omitempty"`  // likewise
}

// Shadow compares a shadow policy with the active policies. It counts the connections of the workloads that the shadow
// selects; for UDP, it counts the evaluated datagrams. The counts begin when the shadow was applied, and cover the nodes
// in the scope of the call. The active policies are evaluated as if all modes were enforce.
type Shadow struct {
	Since   time.Time    `json:"since"`
	Passed  uint64       `json:"passed"`            // allowed now, and with all shadows active
	Denied  uint64       `json:"denied"`            // allowed now, but would be denied
	Opened  uint64       `json:"opened"`            // denied now, but would be allowed
	Refused uint64       `json:"refused"`           // denied by both
	Edges   []ShadowEdge `json:"edges,omitempty"`   // those whose verdict differs, most connections first; limited
	Beyond  uint64       `json:"beyond,omitempty"`  // differences that did not fit into Edges
	After   uint64       `json:"after,omitempty"`   // it is promoted automatically after this many connections
	Missing []string     `json:"missing,omitempty"` // the evidence that a promotion still needs
}

// ShadowEdge is one edge whose verdict a shadow changes.
type ShadowEdge struct {
	Client    string    `json:"client"`
	Server    string    `json:"server"`
	Protocol  string    `json:"protocol"`
	Port      uint16    `json:"port"`
	Direction string    `json:"direction"` // the end at which the shadow applies: egress (client) or ingress (server)
	Verdict   string    `json:"verdict"`   // with the shadow: deny or allow
	Count     uint64    `json:"count"`
	First     time.Time `json:"first"`
	Last      time.Time `json:"last"`
	Examples  []string  `json:"examples"` // "shop/web-1 (10.88.0.2) → shop/db-1 (10.88.0.4)"; limited
	Reason    string    `json:"reason"`
}
