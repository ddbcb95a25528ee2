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

// AlertMark says what becomes of all alerts with an id.
type AlertMark struct {
	ID    string     `json:"id"`
	Ack   bool       `json:"ack,omitempty"`   // it is not sent again unless it gets worse
	Mute  *time.Time `json:"mute,omitempty"`  // nothing is sent until then
	Learn bool       `json:"learn,omitempty"` // accept its edges and changes: baselines and generated policies include them

	Servers []string `json:"servers,omitempty"` // only these servers or subjects, such as "shop/db:TCP/5432": Ack waits for the others; empty: all
	Message string   `json:"message,omitempty"` // why, for the audit log
}

// AlertMarked says how many alerts there were.
type AlertMarked struct {
	Alerts int `json:"alerts"`
}

// AlertChangeRequest asks what would allow, or deny, the connections that an alert is about.
type AlertChangeRequest struct {
	ID      string   `json:"id"`
	Allow   bool     `json:"allow"`
	Servers []string `json:"servers,omitempty"` // only these servers or subjects, such as "shop/db:TCP/5432"; empty: all
}

// AlertChange is what is to be added to policies.
type AlertChange struct {
	Rules []AlertRules `json:"rules"`
	Learn []string     `json:"learn,omitempty"` // edges that no policy is about: it is enough to learn them
	Notes []string     `json:"notes,omitempty"` // what needs people
	Files []File       `json:"files,omitempty"` // to apply: each policy whole, with its rules; without those that a file of policyDir holds

	Objects []File `json:"objects,omitempty"` // like Files, for the policies of the Kubernetes API
}

// AlertRules are rules for one policy.
type AlertRules struct {
	PolicyName
	Direction string `json:"direction"` // "ingress" or "egress"; empty: YAML is a whole new policy
	Source    string `json:"source,omitempty"`
	YAML      string `json:"yaml"`
	HeldBy    string `json:"heldBy,omitempty"` // a file of policyDir, or kubernetes: the rules are to be added there; empty: Files has the policy
}

// MarkAlert takes notice of an alert, or mutes it.
func (c *Client) MarkAlert(ctx context.Context, m AlertMark) (AlertMarked, error) {
	return send[AlertMarked](ctx, c, http.MethodPost, PathAlertMark, m)
}

// AlertChange asks for the rules that would allow, or deny, what an alert is about.
func (c *Client) AlertChange(ctx context.Context, r AlertChangeRequest) (AlertChange, error) {
	return send[AlertChange](ctx, c, http.MethodPost, PathAlertChange, r)
}
