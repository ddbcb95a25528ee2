package rollout

import (
	"cmp"
	"context"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// fold extends the intent for the first policy of a service to its separate ones, which are deleted if it has all of their
// rules. Files keep them, because the user's tool may delete them too early, or never.
func (r *Run) fold(ctx context.Context, intent *api.Rework, service string) {
	if r.Opts.Out != "" {
		return
	}
	for _, p := range r.Facts.revisable(service) {
		if len(p.Types) == 0 && r.editable(ctx, p.Key()) {
			intent.Tidy = append(intent.Tidy, api.PolicyName(p.Key()))
		}
	}
}

// createdFirst orders edits so that a first policy precedes those that it replaces.
func createdFirst(a, b Document) int {
	rank := map[bool]int{true: 0, false: 1}
	return cmp.Compare(rank[a.Edit.Before == ""], rank[b.Edit.Before == ""])
}
