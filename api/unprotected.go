package api

import (
	"context"
	"net/http"
	"time"
)

// PathUnprotected is for containers that run without rules: GET []Unprotected, POST AdoptRequest: []Unprotected.
const PathUnprotected = "/v1/unprotected"

// Unprotected is a container of this node that runs without rules.
type Unprotected struct {
	ID          string    `json:"id"`
	Namespace   string    `json:"namespace"`
	Name        string    `json:"name"`
	Node        string    `json:"node,omitempty"` // in the status of several nodes
	Service     string    `json:"service,omitempty"`
	Mode        string    `json:"mode,omitempty"` // of its service
	Runtime     string    `json:"runtime"`
	Since       time.Time `json:"since"`
	HostNetwork bool      `json:"hostNetwork,omitempty"` // it shares the node's network, where no rules are
	Reason      string    `json:"reason"`                // why it has none
	Waits       string    `json:"waits,omitempty"`       // why it is not adopted by itself
	Restart     string    `json:"restart,omitempty"`     // a command that starts it anew, with rules from its first packet
	Open        int       `json:"open,omitempty"`        // TCP connections, those to one port of one peer counted once
	Ends        []string  `json:"ends,omitempty"`        // of these, what its rules would end
	Error       string    `json:"error,omitempty"`       // why it could not be adopted
}

// AdoptRequest asks for rules in containers that run without.
type AdoptRequest struct {
	Containers []string `json:"containers,omitempty"` // ids, beginnings of ids, or namespace/name
	All        bool     `json:"all,omitempty"`        // every one that can be adopted
}

// Unprotected lists the containers of this node that run without rules, with what adopting each would do.
func (c *Client) Unprotected(ctx context.Context) ([]Unprotected, error) {
	return get[[]Unprotected](ctx, c, PathUnprotected, nil)
}

// Adopt puts rules into containers that run without, and returns those that it was asked for.
func (c *Client) Adopt(ctx context.Context, r AdoptRequest) ([]Unprotected, error) {
	return send[[]Unprotected](ctx, c, http.MethodPost, PathUnprotected, r)
}
