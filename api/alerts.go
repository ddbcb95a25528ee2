package api

import (
	"context"
	"net/http"
	"time"
)

const (
	PathAlertMark   = "/v1/alerts/mark"
	PathAlertChange = "/v1/alerts/change"
)

// AlertMark acknowledges, mutes or accepts all alerts with an ID.
type AlertMark struct {
	ID    string     `json:"id"`
	Ack   bool       `json:"ack,omitempty"`   // it is not sent again unless it gets worse
	Mute  *time.Time `json:"mute,omitempty"`  // nothing is sent until then
	Learn bool       `json:"learn,omitempty"` // accept its edges and changes: baselines and generated policies include them

	Quarantine string `json:"quarantine,omitempty"` // cut off its workloads for this duration, at most "24h"; see PathQuarantines

	Servers []string `json:"servers,omitempty"` // only these servers or subjects, such as "shop/db:TCP/5432": Ack waits for the others; empty: all
	Message string   `json:"message,omitempty"` // the reason, for the audit log
	Change  uint64   `json:"change,omitempty"`  // with Learn: the change whose undo withdraws the acceptance

	Listed  []ListedAlert `json:"listed,omitempty"`  // with Ack: only these alerts of the ID, and only if that ends no quarantine
	Preview bool          `json:"preview,omitempty"` // change nothing, and report the quarantines that Ack would end
}

// ListedAlert identifies one of the listed alerts that share an ID.
type ListedAlert struct {
	Kind  string    `json:"kind"`
	First time.Time `json:"first"`
}

// AlertMarked is the number of alerts that were marked.
type AlertMarked struct {
	Alerts int `json:"alerts"`

	StaysOpen string `json:"staysOpen,omitempty"` // why an acknowledgement has not closed them

	// A pointer keeps AlertMarked comparable.

	Releases *[]QuarantinedWorkload `json:"releases,omitempty"` // whose quarantines the acknowledgement ends
}

// AlertChangeRequest requests the rules that would allow or deny the connections of an alert.
type AlertChangeRequest struct {
	ID      string   `json:"id"`
	Allow   bool     `json:"allow"`
	Servers []string `json:"servers,omitempty"` // only these servers or subjects, such as "shop/db:TCP/5432"; empty: all
}

// AlertChange lists the rules to add to policies.
type AlertChange struct {
	Rules []AlertRules `json:"rules"`
	Learn []string     `json:"learn,omitempty"` // edges that no policy selects, so learning them is enough
	Notes []string     `json:"notes,omitempty"` // cases that need a manual change
	Files []File       `json:"files,omitempty"` // the complete policies to apply, except those of policyDir

	Reasons   []ProposedRule `json:"reasons,omitempty"` // what each Allow rule permits
	Effect    *Effect        `json:"effect,omitempty"`
	Obstacles int            `json:"obstacles,omitempty"` // the number of connections that the rules do not decide as requested; see Notes

	Objects []File `json:"objects,omitempty"` // like Files, for the policies of the Kubernetes API

	// Edits and ObjectEdits lead to Files and Objects. Send them instead: an edit fails if its policy has changed since.
	Edits       []PolicyText `json:"edits,omitempty"`
	ObjectEdits []PolicyText `json:"objectEdits,omitempty"`
	Decisions   *Decisions   `json:"decisions,omitempty"` // for the [ApplyRequest] that carries Edits

	Releases []QuarantinedWorkload `json:"releases,omitempty"` // whose quarantines end with the alert; Notes says so too
}

// AlertRules are rules for one policy.
type AlertRules struct {
	PolicyName
	Direction string `json:"direction"` // "ingress" or "egress"; empty: YAML is a whole new policy
	Source    string `json:"source,omitempty"`
	YAML      string `json:"yaml"`
	HeldBy    string `json:"heldBy,omitempty"` // a file of policyDir, or kubernetes, where the rules must be added; empty: Files has the policy
}

// MarkAlert acknowledges, mutes or accepts an alert.
func (c *Client) MarkAlert(ctx context.Context, m AlertMark) (AlertMarked, error) {
	return send[AlertMarked](ctx, c, http.MethodPost, PathAlertMark, m)
}

// AlertChange returns the rules that would allow or deny the connections of an alert.
func (c *Client) AlertChange(ctx context.Context, r AlertChangeRequest) (AlertChange, error) {
	return send[AlertChange](ctx, c, http.MethodPost, PathAlertChange, r)
}
