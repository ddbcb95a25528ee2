package rollout

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Edited returns the document for an edit of an active policy.
func Edited(e api.PolicyText) Document {
	return Document{Key: policy.Key(e.PolicyName), Text: e.After, Edit: &e}
}

// Patch has the writer turn an intent into documents, for the active policies or for the output directory. It notes what
// is in the way.
func (r *Run) Patch(ctx context.Context, intent api.PatchRequest) (docs []Document, p api.Patch, err error) {
	if p, err = r.Advisor.Patch(ctx, intent); err != nil {
		return nil, p, err
	}
	for _, text := range slices.Concat(p.Obstacles, p.Notes) {
		r.Notef("%s", quote.Text(text))
	}

	for _, e := range p.Edits {
		docs = append(docs, Edited(e))
	}
	if len(docs) > 0 {
		docs[0].Effect = p.Effect
	}
	return docs, p, nil
}

// additions returns the edits that allow the accepted connections of a service, and nothing else.
func (r *Run) additions(ctx context.Context, s *Service) ([]Document, error) {
	docs, p, err := r.Patch(ctx, api.PatchRequest{Accepted: []string{s.Name}})
	if err != nil {
		return nil, err
	}

	alreadyInFiles := r.Opts.Out != "" && len(p.Obstacles) == 0
	if len(docs) > 0 {
		docs[0].Rules = patch.Rules(p.Effect)
	} else if !alreadyInFiles {
		r.skipUpdate(s)
	}
	return docs, nil
}

// skipUpdate lets a service go on although no rule can be written for one of its accepted connections.
func (r *Run) skipUpdate(s *Service) {
	r.Notef("%s denies an accepted connection for which no rule can be generated; "+
		"write it by hand, or refuse it; see: bulkhead review --all", s.Name)
	s.Next = ""
	if s.Stage == Alert {
		s.Next = Enforce
		asRunning := api.ServiceMode{Service: s.Name, Workloads: 1}
		for _, b := range r.Facts.Blockers(asRunning, Enforce, r.Opts) {
			s.Block(r.Opts.Accept, b)
		}
	}
}

// answered returns the edits that apply the new answers about a service to that service alone.
func (r *Run) answered(ctx context.Context, s *Service) ([]Document, error) {
	wanted, err := r.revisions(ctx, s.Name)
	if err != nil {
		return nil, err
	}
	var intent api.PatchRequest
	for _, d := range wanted {
		intent.Revisions = append(intent.Revisions, api.Revision{Service: s.Name, PolicyText: *d.Edit})
	}

	docs, p, err := r.Patch(ctx, intent)
	if len(p.Obstacles) > 0 {
		s.Block(nil, Blocker{Reason: "your answer cannot be applied to its policies; see the note"})
		return nil, nil
	}
	for _, d := range wanted {
		if len(docs) > 0 {
			docs[0].Rules = append(docs[0].Rules, d.Rules...)
			docs[0].Removes = append(docs[0].Removes, d.Removes...)
		}
	}
	return docs, err
}

// edits reports whether the change already edits the policy of a document.
func (c Change) edits(d Document) bool {
	return d.Edit != nil && slices.ContainsFunc(c.Docs, func(other Document) bool { return other.Key == d.Key })
}
