package api

import (
	"context"
	"net/http"
)

const (
	// PathCaptures lists the files that capture responses wrote. POST takes a [CapturesRequest] and returns a list of
	// [Capture]. It changes nothing.
	PathCaptures = "/v1/captures"

	// PathCaptureRead transfers such a file in parts. POST takes a [CaptureRead] and returns a [CapturePart].
	PathCaptureRead = "/v1/captures/read"
)

// CapturesRequest selects captures.
type CapturesRequest struct {
	Alerts []string `json:"alerts"` // IDs
}

// Capture is a pcapng file on a node.
type Capture struct {
	Node string `json:"node"`
	Name string `json:"name"`
	Size int64  `json:"size"` // in bytes; it grows until the response ends
}

// CaptureRead requests a part of a capture.
type CaptureRead struct {
	Node   string `json:"node"`
	Name   string `json:"name"`
	Offset int64  `json:"offset"` // in bytes
}

// CapturePart is a part of a capture.
type CapturePart struct {
	Base64 string `json:"base64"` // up to 1 MiB of the file; empty at its end
}

// Captures lists the captures of alerts on the nodes in scope, oldest first.
func (c *Client) Captures(ctx context.Context, r CapturesRequest) ([]Capture, error) {
	return send[[]Capture](ctx, c, http.MethodPost, PathCaptures, r)
}

// ReadCapture returns a part of a capture.
func (c *Client) ReadCapture(ctx context.Context, r CaptureRead) (CapturePart, error) {
	return send[CapturePart](ctx, c, http.MethodPost, PathCaptureRead, r)
}
