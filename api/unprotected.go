package api

import (
	"context"
	"net/http"
	"time"
)

// PathUnprotected is for containers that run without rules. GET returns a list of [Unprotected]. POST takes an
// [AdoptRequest] and returns such a list with the result for each selected container.
const PathUnprotected = "/v1/unprotected"

// Unprotected is a container of this node that runs without rules.
type Unprotected struct {
	ID          string    `json:"id"`
	Namespace   string    `json:"namespace"`
	Name        string    `json:"name"`
	Node        string    `json:"node,omitempty"` // if the cluster has several nodes
	Service     string    `json:"service,omitempty"`
	Mode        string    `json:"mode,omitempty"` // of its service
	Runtime     string    `json:"runtime"`
	Since       time.Time `json:"since"`
	HostNetwork bool      `json:"hostNetwork,omitempty"` // it uses the host network, so it cannot have rules
	Reason      string    `json:"reason"`                // why it has no rules
	Waits       string    `json:"waits,omitempty"`       // why it is not adopted automatically
	Restart     string    `json:"restart,omitempty"`     // a command that restarts it, so that it has rules from its first packet
	Open        int       `json:"open,omitempty"`        // open TCP connections, counted once for each peer and port
	Ends        []string  `json:"ends,omitempty"`        // the open connections that its rules would close
	Error       string    `json:"error,omitempty"`       // why it could not be adopted

	Recreation *Recreation `json:"recreation,omitempty"` // as in [Workload]
}

// AdoptRequest selects running containers that should get rules.
type AdoptRequest struct {
	Containers []string `json:"containers,omitempty"` // IDs, prefixes of IDs, or namespace/name
	All        bool     `json:"all,omitempty"`        // every one that can be adopted
}

// Unprotected lists the containers of this node that run without rules, with the effect of adopting each.
func (c *Client) Unprotected(ctx context.Context) ([]Unprotected, error) {
	return get[[]Unprotected](ctx, c, PathUnprotected, nil)
}

// Adopt applies rules to running containers that have none, and returns the result for each.
func (c *Client) Adopt(ctx context.Context, r AdoptRequest) ([]Unprotected, error) {
	return send[[]Unprotected](ctx, c, http.MethodPost, PathUnprotected, r)
}
