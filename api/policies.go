package api

import (
	"time"
)

// Policy is one active policy, or a shadow.
type Policy struct {
	Kind      string     `json:"kind"` // Policy, NetworkPolicy, …
	Namespace string     `json:"namespace,omitempty"`
	Name      string     `json:"name"`
	Mode      string     `json:"mode"`              // enforce, shadow (evaluated but not enforced), or unreadable (stored by a later release)
	Source    string     `json:"source"`            // "api", "kubernetes", or a file of policyDir
	Selects   []string   `json:"selects"`           // services: running ones, or else recent ones
	Stopped   []string   `json:"stopped,omitempty"` // the recent services that it selects besides running ones
	Types     []string   `json:"types"`             // Ingress, Egress
	Applied   time.Time  `json:"applied"`
	Expires   *time.Time `json:"expires,omitempty"` // when its next rule expires
	Expired   []string   `json:"expired,omitempty"` // rules that have expired
	Trial     string     `json:"trial,omitempty"`   // the service whose [Trial] it belongs to
	Shadow    *Shadow    `json:"shadow,omitempty"`  // the counts of a shadow
	YAML      string     `json:"yaml"`

	Stats *PolicyStats `json:"stats,omitempty"` // the counts of an active policy
	Force *PolicyForce `json:"force,omitempty"` // the nodes on which it is active, if several were queried
}

// Trial is a period during which a service may make calls that the lasting policies deny.
type Trial struct {
	Service string    `json:"service"`
	Until   time.Time `json:"until"`
}

// File is the text of a file, with its name for messages.
type File struct {
	Name string `json:"name"`
	Data string `json:"data"`
}

// The operations of an [ApplyRequest].
const (
	DoApply    = ""         // apply Files
	DoDelete   = "delete"   // delete the policies in Files and Names
	DoPromote  = "promote"  // promote the shadows in Names
	DoRollback = "rollback" // return to a generation
	DoUndo     = "undo"     // revert one change, and keep the later ones
	DoLift     = "lift"     // turn the emergency switch off
	DoMerge    = "merge"    // activate the cluster's version of the policies and modes that differed when hosts joined
)

// ApplyRequest is one change of policies, modes and review decisions. It gets one number, and an undo reverts all of it.
type ApplyRequest struct {
	Do    string       `json:"do,omitempty"` // one of the Do constants
	Files []File       `json:"files,omitempty"`
	Names []PolicyName `json:"names,omitempty"` // delete, promote; apply with Kubernetes: objects to delete as well

	// Edits are applied together with Files, if each of their policies is still as the edit found it; see [Patch].
	Edits []PolicyText `json:"edits,omitempty"`
	// Shadows are deleted together with an apply. One that does not exist causes a warning.
	Shadows []PolicyName `json:"shadows,omitempty"`
	// Decisions are recorded together with an apply, even if no policy differs.
	Decisions *Decisions `json:"decisions,omitempty"`

	Shadow bool   `json:"shadow,omitempty"` // apply: add all policies as shadows; delete: remove only shadows
	Prune  bool   `json:"prune,omitempty"`  // apply: remove policies of source "api" that are not in Files; without Files, all of them
	Mode   string `json:"mode,omitempty"`   // apply: set the services that the files select to this mode, in the same step

	// Services receive Mode instead of the services that the files select; "*" means all. With Services, Files may be
	// absent. An empty list is rejected.
	Services []string `json:"services,omitempty"`

	// Kubernetes and ModeLabels are valid only in a preview, because the daemon never writes to the Kubernetes API.
	// With Kubernetes, an apply, Prune or a delete concerns the objects of that API.
	Kubernetes bool        `json:"kubernetes,omitempty"`
	ModeLabels []ModeLabel `json:"modeLabels,omitempty"`

	After uint64 `json:"after,omitempty"` // promote: wait until the shadow has seen this many connections
	Now   bool   `json:"now,omitempty"`   // promote: regardless of the evidence

	Generation *uint64 `json:"generation,omitempty"` // rollback: the target; absent: undo the pending or the newest generation
	Pending    uint64  `json:"pending,omitempty"`    // rollback: undo this generation, only if it still awaits confirmation
	KeepFiles  bool    `json:"keepFiles,omitempty"`  // rollback: leave the policies of policyDir unchanged

	Change  uint64 `json:"change,omitempty"`  // undo: the change to revert; 0: the latest one of a user that is not undone
	Scope   string `json:"scope,omitempty"`   // undo of change 0: skip the changes of other namespaces or projects
	Decides bool   `json:"decides,omitempty"` // apply: it is a change even if no policy differs, for clients that send decisions separately

	ConfirmWithin string `json:"confirmWithin,omitempty"` // a duration such as "60s", after which the change is undone unless it is confirmed
	Token         string `json:"token,omitempty"`         // from a preview; the request is rejected if its effect has changed since
	Message       string `json:"message,omitempty"`       // the reason, for the history
	Wait          string `json:"wait,omitempty"`          // a duration for which the response waits until the change is active on all nodes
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

// PolicyName names a policy. Kind and namespace may be omitted if the name is unique.
type PolicyName struct {
	Kind      string `json:"kind,omitempty"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`
}

// ApplyResult describes a change. The names of shadows end with " (shadow)".
type ApplyResult struct {
	Created    []string `json:"created"`
	Changed    []string `json:"changed"`
	Unchanged  []string `json:"unchanged"`
	Removed    []string `json:"removed"`
	Modes      []string `json:"modes,omitempty"` // "shop/cart: learn → enforce"
	Generation uint64   `json:"generation"`
	Workloads  int      `json:"workloads"` // local workloads that have applied it
	Warnings   []string `json:"warnings,omitempty"`
	Pending    *Pending `json:"pending,omitempty"` // it waits for confirmation
	Missing    []string `json:"missing,omitempty"` // promote with After: the evidence that is still missing

	Kubernetes bool `json:"kubernetes,omitempty"` // `kubectl bulkhead` wrote API objects, so there is no generation
	Emergency  bool `json:"emergency,omitempty"`  // a warning says that the emergency switch is on

	Change uint64 `json:"change,omitempty"` // the number by which it can be undone; 0 if nothing changed
	Undo   string `json:"undo,omitempty"`   // the command that reverts only this change
	Undone uint64 `json:"undone,omitempty"` // undo: the change that was reverted

	DisplayModes []string `json:"displayModes,omitempty"` // Modes with display names, if any differs

	Nodes []NodeForce `json:"nodes,omitempty"` // with Wait: whether it is active on each other node
}

// Preview is the effect that a change would have on the observed connections.
type Preview struct {
	Created []string     `json:"created"`
	Changed []string     `json:"changed"`
	Removed []string     `json:"removed"`
	Modes   []string     `json:"modes,omitempty"`  // "shop/cart: learn → enforce"
	Breaks  []PreviewRow `json:"breaks"`           // observed edges that would be newly denied
	Denies  []PreviewRow `json:"denies,omitempty"` // observed edges that policy would deny, but the modes let pass
	Opens   []PreviewRow `json:"opens"`            // observed edges that would be newly allowed

	Unknown  []Edge   `json:"unknown,omitempty"` // observed edges that cannot be evaluated, because too little is known about one end
	Opened   []string `json:"opened,omitempty"`  // "ingress of shop/cart": enforced until now, and no policy would isolate it
	Unused   []string `json:"unused,omitempty"`  // allow rules of created and changed policies that no observed edge needs
	Warnings []string `json:"warnings,omitempty"`

	Findings []LintFinding `json:"findings,omitempty"` // the warnings that come from lint

	Consequences []Consequence `json:"consequences,omitempty"` // absent if the daemon is v0.7.0 or older

	Effect *Effect `json:"effect,omitempty"` // on all permissions, whether observed or not

	Incomplete []string `json:"incomplete,omitempty"` // why connections may be missing from this preview
	Enforced   bool     `json:"enforced,omitempty"`   // the change can drop packets as soon as it is applied
	Risks      []string `json:"risks,omitempty"`      // traffic that was never seen, is likely to occur, and would be denied

	ModeServices []string `json:"modeServices,omitempty"` // the single services that Modes describes, such as "shop/cart"
	DisplayModes []string `json:"displayModes,omitempty"` // Modes with display names, if any differs

	NewlyEnforced  []string `json:"newlyEnforced,omitempty"`  // the running and recent services whose mode becomes enforce, whether or not Modes names them
	RemovedShadows []string `json:"removedShadows,omitempty"` // those of Removed that are shadows, which deny nothing

	Reversal *Reversal `json:"reversal,omitempty"` // of an undo

	Order *WriteOrder `json:"order,omitempty"` // of a change to objects of the Kubernetes API

	// Transient lists the calls that can have the wrong verdict while the change applies, as gains and losses of one of
	// their ends. An entry for a group of peers may also include some whose verdicts stay.
	Transient *Effect `json:"transient,omitempty"`

	Token string `json:"token,omitempty"` // for ApplyRequest.Token
}

// LintFinding is the origin of a warning of a preview.
type LintFinding struct {
	Warning string `json:"warning"`
	Check   string `json:"check"`          // the name of a lint check
	Policy  string `json:"policy"`         // "NetworkPolicy shop/cart"
	Path    string `json:"path,omitempty"` // "spec.podSelector"
}

// PreviewRow is an observed edge whose verdict changes.
type PreviewRow struct {
	Edge
	Reason string `json:"reason"`
	Rule   string `json:"rule,omitempty"` // the deciding rule, if any

	Already      bool `json:"already,omitempty"`      // in Denies: the active policies deny it too
	SharedCounts bool `json:"sharedCounts,omitempty"` // the counts and times are those of all outside clients of the port
}
