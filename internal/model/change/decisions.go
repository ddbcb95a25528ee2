package change

import (
	"context"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// Reviewer stores review decisions: a daemon, or its client.
type Reviewer interface {
	Decide(context.Context, api.ReviewRequest) (api.Review, error)
	MarkAlert(context.Context, api.AlertMark) (api.AlertMarked, error)
}

// DecisionsOf returns the decisions that belong to the patch of an intent. An alert stays open while a part of it cannot
// be decided.
func DecisionsOf(intent *api.PatchRequest, p *api.Patch) *api.Decisions {
	d := &api.Decisions{Accept: p.Edges}
	if intent.Deny {
		d = &api.Decisions{Refuse: p.Edges}
	}
	if intent.Alert != "" && len(p.Obstacles) == 0 {
		d.Alert = &api.AlertMark{ID: intent.Alert, Servers: p.Subjects, Ack: true, Learn: !intent.Deny && intent.Until.IsZero()}
	}
	return d
}

// PreviewOf returns the request that previews a patch. It has the decision about the alert only if that ends a quarantine.
func PreviewOf(intent *api.PatchRequest, p *api.Patch) api.ApplyRequest {
	r := api.ApplyRequest{Edits: p.Edits}
	if len(p.Releases) > 0 {
		r.Decisions = &api.Decisions{Alert: DecisionsOf(intent, p).Alert}
	}
	return r
}

// Decides reports whether a request decides edges. It is then a change even if no policy or mode differs.
func Decides(r *api.ApplyRequest) bool {
	return r.Decides || (r.Decisions != nil && len(r.Decisions.Accept)+len(r.Decisions.Refuse) > 0)
}

// RecordDecisions stores the decisions of a request that has been applied. It skips edges and alerts that no longer
// exist: an alert closes as soon as its connections pass.
func RecordDecisions(ctx context.Context, to Reviewer, r *api.ApplyRequest, result *api.ApplyResult) error {
	d := r.Decisions
	if d == nil {
		return nil
	}
	ctx = context.WithoutCancel(ctx) // the rest of the change is stored, even if the caller disconnects
	failed := func(err error) bool { return err != nil && !api.HasCode(err, api.NotFound) }

	var err error
	if len(d.Accept) > 0 {
		_, err = to.Decide(ctx, api.ReviewRequest{Decision: "accept", Edges: &d.Accept, Change: result.Change})
	}
	if len(d.Refuse) > 0 && !failed(err) {
		_, err = to.Decide(ctx, api.ReviewRequest{Decision: "refuse", Edges: &d.Refuse, Change: result.Change})
	}
	if d.Alert != nil && !failed(err) {
		mark := *d.Alert
		mark.Change = result.Change
		mark.Message = r.Message
		_, err = to.MarkAlert(ctx, mark)
	}

	switch {
	case !failed(err):
		return nil
	case result.Undo == "":
		return fmt.Errorf("record the decision: %w", err)
	}
	return api.Errorf(api.Internal, "the change is applied, but its decisions are not recorded: %v; run the command again, "+
		"or revert it: %s", err, result.Undo)
}
