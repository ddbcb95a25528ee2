package api

import (
	"context"
	"net/http"
	"time"
)

// PathRecords reads the history that the nodes have recorded. POST takes a [RecordQuery] and returns [Records].
const PathRecords = "/v1/records"

// The kinds of rows in the history.
const (
	RecordCalls      = "calls"      // [Flow]
	RecordChanges    = "changes"    // [RecordedChange]
	RecordProtection = "protection" // [ProtectionPeriod]
	RecordGaps       = "gaps"       // [Gap]
)

// RecordQuery selects the rows of one kind that overlap a period.
type RecordQuery struct {
	Kind  string    `json:"kind"` // calls, changes or protection
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"` // default: now

	Service   string `json:"service,omitempty"`   // for calls, at either end, and for protection
	Namespace string `json:"namespace,omitempty"` // likewise
	Direction string `json:"direction,omitempty"` // for calls: ingress for the reports of servers, or egress
	Verdict   string `json:"verdict,omitempty"`   // for calls
	Address   string `json:"address,omitempty"`   // for calls: an address or a CIDR block at either end
	Protocol  string `json:"protocol,omitempty"`  // for calls: as in [Flow]
	Port      uint16 `json:"port,omitempty"`      // for calls
	Policy    string `json:"policy,omitempty"`    // for calls: NAME or NAMESPACE/NAME
	Sum       bool   `json:"sum,omitempty"`       // for the calls of one node: sum the rows that differ only in time, and omit changes
	Removed   bool   `json:"removed,omitempty"`   // with Sum: the calls of all removed nodes instead
	Texts     bool   `json:"texts,omitempty"`     // for changes: include the texts of policies

	Limit  int       `json:"limit,omitempty"`  // rows of a page, which only rows with equal times exceed; default and maximum 5,000
	Newest bool      `json:"newest,omitempty"` // the first page has the newest rows instead of the oldest
	Page   time.Time `json:"page,omitzero"`    // Next of the previous page
}

// Records is a page of the history of the nodes in scope. Each list is sorted by time, oldest first.
type Records struct {
	Calls      []Flow             `json:"calls,omitempty"`
	Changes    []RecordedChange   `json:"changes,omitempty"`    // with calls: those that the calls name
	Protection []ProtectionPeriod `json:"protection,omitempty"` // periods with equal values may overlap
	Gaps       []Gap              `json:"gaps,omitempty"`       // in the requested kind; later pages may add some
	Next       time.Time          `json:"next,omitzero"`        // zero on the last page; earlier pages may be short or empty

	Removed []string  `json:"removed,omitempty"` // the nodes of Protection and Gaps that are no longer in the cluster
	Oldest  time.Time `json:"oldest,omitzero"`   // only between nodes: the time from which the sender has rows
}

// RecordedChange is a change of policies, modes, the emergency switch or a quarantine, as one node applied it.
type RecordedChange struct {
	Time    time.Time `json:"time"`
	Node    string    `json:"node"`
	Number  uint64    `json:"number,omitempty"` // in the policy history of Node; 0 for a quarantine, an expiry or a restore
	Cause   string    `json:"cause"`            // as in [Generation], or kubernetes, quarantine, expiry, restore or rules removed
	Who     string    `json:"who,omitempty"`    // a user, a field manager, or the node that sent the change
	Message string    `json:"message,omitempty"`
	Late    bool      `json:"late,omitempty"` // it was made at an unknown time before the node found it

	Edits     []RecordedEdit `json:"edits,omitempty"`
	Modes     []RecordedEdit `json:"modes,omitempty"`     // the services whose resulting mode changed
	Widened   []Widening     `json:"widened,omitempty"`   // among the services that ran on Node
	Truncated bool           `json:"truncated,omitempty"` // a list exceeded its limit
}

// RecordedEdit is one value before and after a change. An empty value was not set.
type RecordedEdit struct {
	Kind      string `json:"kind"` // that of a policy, or one of the Edit constants
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name,omitempty"`
	Shadow    bool   `json:"shadow,omitempty"`
	What      string `json:"what,omitempty"` // only for a policy: created, changed, removed or expired
	Before    string `json:"before,omitempty"`
	After     string `json:"after,omitempty"`
	Partial   bool   `json:"partial,omitempty"` // the texts of the policy are omitted, or have only the lines that differ
}

// The values of RecordedEdit.Kind other than the kinds of policies.
const (
	EditMode       = "mode"             // of a service, or of all if there is no name
	EditModeLabel  = "mode label"       // of a Namespace, or its annotation for the named service
	EditSwitch     = "emergency switch" // the values are on and off
	EditQuarantine = "quarantine"       // of a workload or a service; the value is the reason
)

// Widening states that a change let a service accept or make calls that it could not before.
type Widening struct {
	Service   string `json:"service"`
	Direction string `json:"direction,omitempty"` // empty for both: it left mode enforce or a quarantine
	Peer      string `json:"peer,omitempty"`      // as in [PermissionChange]; only the first few are listed
	Ports     string `json:"ports,omitempty"`
}

// ProtectionPeriod is a period in which a node confirmed one status of a workload. At any time outside of its periods,
// the workload did not run or, within a [Gap], its status is unknown.
type ProtectionPeriod struct {
	Time     time.Time `json:"time"`
	Last     time.Time `json:"last"`
	Node     string    `json:"node"`
	Workload string    `json:"workload"` // namespace/name; empty in the summary of a removed node
	Service  string    `json:"service"`
	Protection
	Mode    string `json:"mode,omitempty"`
	Ingress bool   `json:"ingress,omitempty"` // a policy isolates this direction, in any mode
	Egress  bool   `json:"egress,omitempty"`

	AnyClient bool `json:"anyClient,omitempty"` // a rule allows every pod or every address on some port
}

// Gap is a period in which the history of a node is incomplete.
type Gap struct {
	Time     time.Time `json:"time"`
	Last     time.Time `json:"last"`
	Node     string    `json:"node"`
	Reason   string    `json:"reason"`             // one of the Gap constants
	Affects  string    `json:"affects,omitempty"`  // the kind of rows; empty for all
	Workload string    `json:"workload,omitempty"` // empty for all
	Service  string    `json:"service,omitempty"`  // of Workload, or else one that ran on a removed node
	Count    uint64    `json:"count,omitempty"`    // of the lost or folded records, if known

	OtherNodes int `json:"otherNodes,omitempty"` // the number of further removed nodes whose gaps it includes
}

// The values of Gap.Reason.
const (
	GapUnrecorded = "unrecorded" // before the node began to record, or it keeps no history
	GapExpired    = "expired"    // removed by the limit of age or size
	GapThinned    = "thinned"    // only the rows beyond each workload's share were removed
	GapDown       = "down"       // the daemon did not run
	GapRestored   = "restored"   // between a backup and its restoration
	GapKilled     = "killed"     // the daemon ended without writing its last batch
	GapLost       = "lost"       // records exceeded a buffer
	GapFolded     = "folded"     // see Flow.Folded
	GapDisk       = "disk"       // the disk was full or failed
	GapDamaged    = "damaged"    // a file is damaged or missing
	GapClock      = "clock"      // the clock was set from one end of the period to the other
	GapRemoved    = "removed"    // the node was removed, and no store has these rows
	GapRefused    = "refused"    // only in an export: the receiver did not take all rows
)

// Records returns a page of the recorded history.
func (c *Client) Records(ctx context.Context, q RecordQuery) (Records, error) {
	return send[Records](ctx, c, http.MethodPost, PathRecords, q)
}
