package api

import "time"

// Policy is one active policy, or a shadow.
type Policy struct {
	Kind      string     `json:"kind"` // Policy, NetworkPolicy, …
	Namespace string     `json:"namespace,omitempty"`
	Name      string     `json:"name"`
	Mode      string     `json:"mode"`    // enforce: active; shadow: only judged beside what is active
	Source    string     `json:"source"`  // "api", or the file of the watched directory
	Selects   []string   `json:"selects"` // services
	Types     []string   `json:"types"`   // Ingress, Egress
	Applied   time.Time  `json:"applied"`
	Expires   *time.Time `json:"expires,omitempty"` // when the next of its rules ends by itself
	Expired   []string   `json:"expired,omitempty"` // rules that have ended
	Shadow    *Shadow    `json:"shadow,omitempty"`  // what a shadow has seen
	YAML      string     `json:"yaml"`

	Stats *PolicyStats `json:"stats,omitempty"` // what an active policy was used for
	Force *PolicyForce `json:"force,omitempty"` // in a cluster, where somebody asked the other nodes
}

// File is one file's name, for messages, and its text.
type File struct {
	Name string `json:"name"`
	Data string `json:"data"`
}

// What an [ApplyRequest] does.
const (
	DoApply    = ""         // apply Files
	DoDelete   = "delete"   // take the policies of Files and Names out
	DoPromote  = "promote"  // apply the shadows of Names
	DoRollback = "rollback" // go back to a generation
	DoLift     = "lift"     // turn the emergency switch off and restore the modes before it
)

// ApplyRequest is one change of policies and modes: all of it is applied, or nothing.
type ApplyRequest struct {
	Do    string       `json:"do,omitempty"` // one of the Do constants
	Files []File       `json:"files,omitempty"`
	Names []PolicyName `json:"names,omitempty"` // delete, promote; apply with Kubernetes: objects to delete as well

	Shadow bool   `json:"shadow,omitempty"` // apply: as shadows, whatever the files say; delete: only shadows
	Prune  bool   `json:"prune,omitempty"`  // apply: remove policies of source "api" that are not in Files; without Files, all of them
	Mode   string `json:"mode,omitempty"`   // apply: set the services that the files select to this mode, in the same step

	// Services, with Mode, are what goes to that mode instead; "*" is all of them. With them
	// Files may be absent: the mode alone changes. An empty list is refused.
	Services []string `json:"services,omitempty"`

	// Kubernetes and ModeLabels are valid only in a preview, because the daemon never writes to the Kubernetes API.
	// With Kubernetes, an apply, Prune or a delete concerns the objects of that API.
	Kubernetes bool        `json:"kubernetes,omitempty"`
	ModeLabels []ModeLabel `json:"modeLabels,omitempty"`

	After uint64 `json:"after,omitempty"` // promote: not now, but by itself on evidence of so many connections
	Now   bool   `json:"now,omitempty"`   // promote: whatever the evidence

	Generation *uint64 `json:"generation,omitempty"` // rollback: to it; absent: undo the newest, or the one that waits for confirmation
	Pending    uint64  `json:"pending,omitempty"`    // rollback: undo this generation, which waits for confirmation; refused if it no longer does
	KeepFiles  bool    `json:"keepFiles,omitempty"`  // rollback: leave what the watched directory holds as it is

	ConfirmWithin string `json:"confirmWithin,omitempty"` // a span ("60s"): undone by itself unless confirmed until then
	Token         string `json:"token,omitempty"`         // of the preview that was agreed to: what would do something else by now is refused
	Message       string `json:"message,omitempty"`       // why, for the history
	Wait          string `json:"wait,omitempty"`          // a span: the answer waits so long until it is active on all nodes of the cluster
}

// ModeDefault, as the mode of a request, removes the modes that commands have set for its services. Their modes then
// come from Kubernetes or the configuration.
const ModeDefault = "default"

// ModeLabel proposes the mode label of a Namespace or, with Service, one of its mode annotations.
type ModeLabel struct {
	Namespace string `json:"namespace"`
	Service   string `json:"service,omitempty"` // without its namespace
	Mode      string `json:"mode,omitempty"`    // empty: remove the label or annotation
}

// PolicyName names a policy. Kind and namespace may be left out where the name is the only one.
type PolicyName struct {
	Kind      string `json:"kind,omitempty"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`
}

// ApplyResult says what changed. Shadows are named with " (shadow)" behind.
type ApplyResult struct {
	Created    []string `json:"created"`
	Changed    []string `json:"changed"`
	Unchanged  []string `json:"unchanged"`
	Removed    []string `json:"removed"`
	Modes      []string `json:"modes,omitempty"` // "shop/cart: learn → enforce"
	Generation uint64   `json:"generation"`
	Workloads  int      `json:"workloads"` // local workloads that hold the new generation
	Warnings   []string `json:"warnings,omitempty"`
	Pending    *Pending `json:"pending,omitempty"` // it waits for confirmation
	Missing    []string `json:"missing,omitempty"` // promote with After: what the evidence lacks still

	Kubernetes bool `json:"kubernetes,omitempty"` // `kubectl bulkhead` wrote API objects, so there is no generation

	Nodes []NodeForce `json:"nodes,omitempty"` // with Wait: how the other nodes of the cluster stand
}

// Preview is what a change would do to what was seen.
type Preview struct {
	Created []string     `json:"created"`
	Changed []string     `json:"changed"`
	Removed []string     `json:"removed"`
	Modes   []string     `json:"modes,omitempty"`  // "shop/cart: learn → enforce"
	Breaks  []PreviewRow `json:"breaks"`           // seen edges that would be denied and are not now
	Denies  []PreviewRow `json:"denies,omitempty"` // seen edges that only the modes would let through: policy denies them
	Opens   []PreviewRow `json:"opens"`            // seen edges that would be allowed and are not now

	Unknown  []Edge   `json:"unknown,omitempty"` // seen edges with an end of which too little is known to judge them
	Opened   []string `json:"opened,omitempty"`  // "ingress of shop/cart": enforced until now, and no policy would isolate it
	Unused   []string `json:"unused,omitempty"`  // allowing rules of created and changed policies that no seen edge needs
	Warnings []string `json:"warnings,omitempty"`

	Incomplete []string `json:"incomplete,omitempty"` // why connections may be missing from this preview
	Enforced   bool     `json:"enforced,omitempty"`   // the change can drop packets as soon as it is applied
	Risks      []string `json:"risks,omitempty"`      // traffic that was never seen, is likely to occur, and would be denied

	Token string `json:"token,omitempty"` // for the request that makes this change
}

// PreviewRow is one seen edge whose verdict changes.
type PreviewRow struct {
	Edge
	Reason string `json:"reason"`
	Rule   string `json:"rule,omitempty"` // that denies or allows; empty: none does

	Already bool `json:"already,omitempty"` // among Denies: the policies that are active now deny it, too
}
