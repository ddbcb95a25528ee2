package api

import (
	"context"
	"time"
)

// PathObjectHistory lists the recent changes to policies and modes in the Kubernetes API. GET returns an [ObjectHistory].
const PathObjectHistory = "/v1/history/objects"

// ObjectHistory is a daemon's record of policy changes in the Kubernetes API, by any author.
type ObjectHistory struct {
	Since   uint64         `json:"since"`   // all changes with a higher number are listed
	Changes []ObjectChange `json:"changes"` // newest first

	// Earlier has the recorded changes up to Since, newest first. They may be incomplete, so no rollback uses them.
	Earlier []ObjectChange `json:"earlier,omitempty"`
}

// ObjectChange is a group of edits that arrived together.
type ObjectChange struct {
	Number   uint64       `json:"number"` // its Unix time, increased where needed to be unique
	Time     time.Time    `json:"time"`
	Who      string       `json:"who,omitempty"`  // the field manager or the object of a GitOps controller, if it is known
	Late     bool         `json:"late,omitempty"` // see [RecordedChange]
	Policies []PolicyEdit `json:"policies,omitempty"`
	Modes    []ModeEdit   `json:"modes,omitempty"`
}

// PolicyEdit is the creation, update or deletion of a policy.
type PolicyEdit struct {
	PolicyName
	Before  string `json:"before,omitempty"` // YAML; empty: it was created
	Removed bool   `json:"removed,omitempty"`
}

// ModeEdit is a change to the mode label or a mode annotation of a Namespace.
type ModeEdit struct {
	ModeLabel
	Before string `json:"before,omitempty"` // empty: it was absent
}

// ObjectHistory returns the recent changes in the Kubernetes API. It is empty outside Kubernetes.
func (c *Client) ObjectHistory(ctx context.Context) (ObjectHistory, error) {
	return get[ObjectHistory](ctx, c, PathObjectHistory, nil)
}
