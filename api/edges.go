package api

import (
	"context"
	"net/http"
)

// PathEdges transfers the learned edges as a file. GET returns them as JSON lines (see docs/reference/learning.md).
// POST takes an [ImportRequest] and returns an [ImportResult].
const PathEdges = "/v1/edges"

// ImportRequest is an export of another cluster.
type ImportRequest struct {
	Name string `json:"name"` // of the file, for messages
	Data string `json:"data"`

	// Map imports only the edges of these namespaces or projects, under new names. The key "" stands for the only one.
	Map *map[string]string `json:"map,omitempty"`
}

// ImportResult counts the imported edges.
type ImportResult struct {
	Node    string `json:"node"` // that wrote the export
	Edges   int    `json:"edges"`
	New     int    `json:"new"`
	Refused int    `json:"refused"` // skipped, because a service has reached its edge limit

	Mapped *ImportMapped `json:"mapped,omitempty"`
}

// ImportMapped describes the result of [ImportRequest.Map].
type ImportMapped struct {
	Targets []string `json:"targets"`          // the new namespaces or projects
	Shared  []string `json:"shared,omitempty"` // other services whose policies must allow calls from or to them
	Notes   []string `json:"notes,omitempty"`
}

// ExportEdges returns the learned edges as JSON lines.
func (c *Client) ExportEdges(ctx context.Context) (string, error) {
	return c.text(ctx, PathEdges, nil)
}

// ImportEdges atomically adds the edges of an export. An error names the file and the line.
func (c *Client) ImportEdges(ctx context.Context, r ImportRequest) (ImportResult, error) {
	return send[ImportResult](ctx, c, http.MethodPost, PathEdges, r)
}

// PathEdgesForget removes learned edges. POST takes a [ForgetRequest] and returns a [ForgetResult].
const PathEdgesForget = "/v1/edges/forget"

// ForgetRequest names either a service or a namespace.
type ForgetRequest struct {
	Service   string `json:"service,omitempty"` // namespace/name
	Namespace string `json:"namespace,omitempty"`
	DryRun    bool   `json:"dryRun,omitempty"` // only count the edges
}

// ForgetResult is the number of edges from and to the service or namespace of a ForgetRequest.
type ForgetResult struct {
	Edges int `json:"edges"`
}

// ForgetEdges removes the learned edges and review decisions of a service or namespace from all nodes.
func (c *Client) ForgetEdges(ctx context.Context, r ForgetRequest) (ForgetResult, error) {
	return send[ForgetResult](ctx, c, http.MethodPost, PathEdgesForget, r)
}
