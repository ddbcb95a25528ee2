package query

import (
	"cmp"
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// Captures lists the captures of alerts on the nodes in scope, oldest first.
func (q *Service) Captures(ctx context.Context, r api.CapturesRequest) ([]api.Capture, error) {
	all := []api.Capture{}
	err := q.calls.captures.Scoped(ctx, r, func(_ string, list []api.Capture) { all = append(all, list...) })
	slices.SortFunc(all, func(a, b api.Capture) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Node, b.Node)) })
	return all, err
}

// ReadCapture returns a part of a capture from the node that has it.
func (q *Service) ReadCapture(ctx context.Context, r api.CaptureRead) (api.CapturePart, error) {
	return q.calls.readCapture.On(ctx, r.Node, r)
}
