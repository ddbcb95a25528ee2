package api

import (
	"context"
	"time"
)

const (
	PathAudit       = "/v1/audit"        // GET ?limit: []AuditEntry
	PathAuditVerify = "/v1/audit/verify" // GET: AuditReport
)

// AgentUI is what the web page calls itself (User-Agent).
const AgentUI = "bulkhead-ui"

// HeaderUser is the request header in which `kubectl bulkhead` names the Kubernetes user, percent-encoded. The daemon
// records the name if the caller is root.
const HeaderUser = "Bulkhead-User"

// AuditEntry is one line of the audit log: who changed what, from where.
type AuditEntry struct {
	Line       uint64        `json:"line"` // its number, from 1
	Time       time.Time     `json:"time"`
	Node       string        `json:"node"`              // whose log it is
	From       string        `json:"from"`              // command line, kubectl, ui, api, gossip (another node), files (policyDir) or daemon (by itself)
	Who        string        `json:"who"`               // user, with the one who logged in before sudo; of gossip: the node that wrote it
	UID        *uint32       `json:"uid,omitempty"`     // none: no user of this node
	PID        int32         `json:"pid,omitempty"`     // of the caller
	Process    string        `json:"process,omitempty"` // its name
	Action     string        `json:"action"`            // apply, delete, mode, rollback, confirm, …
	Generation uint64        `json:"generation,omitempty"`
	Message    string        `json:"message,omitempty"`
	Changes    []AuditChange `json:"changes,omitempty"`

	First    uint64 `json:"first"`    // the oldest line that was kept when this one was written
	Previous string `json:"previous"` // hash of the line before; empty: this is the first
	Hash     string `json:"hash"`     // SHA-256 of this line without its end, which begins at ,"hash"
}

// AuditChange is one thing before and after. An empty text: there was none, or is none any more.
type AuditChange struct {
	Name   string `json:"name"`
	Before string `json:"before,omitempty"` // YAML of a policy, a mode, or a word
	After  string `json:"after,omitempty"`
}

// AuditReport says whether the audit log is as it was written.
type AuditReport struct {
	First uint64 `json:"first"`           // the oldest line that is kept
	Last  uint64 `json:"last"`            // the newest
	Fault string `json:"fault,omitempty"` // the first line that was changed or is missing
}

// Audit gives the newest lines of the audit log, oldest first; limit 0 gives all that are kept.
func (c *Client) Audit(ctx context.Context, limit int) ([]AuditEntry, error) {
	return get[[]AuditEntry](ctx, c, PathAudit, values("limit", number(limit)))
}

// VerifyAudit checks the chain of the audit log.
func (c *Client) VerifyAudit(ctx context.Context) (AuditReport, error) {
	return get[AuditReport](ctx, c, PathAuditVerify, nil)
}
