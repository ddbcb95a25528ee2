package rollout

import (
	"cmp"
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
)

// fold extends the intent for the first policy of a service to its separate ones. They lose the rules that a review has
// refused since, and are deleted if the first policy has the others. Files keep them, because the user's tool may delete
// them too early, or never.
func (r *Run) fold(ctx context.Context, intent *api.Rework, service string) {
	if r.Opts.Out != "" {
		return
	}
	for _, p := range r.Facts.revisable(service) {
		if len(p.Types) == 0 && r.editable(ctx, p.Key()) {
			intent.Tidy = append(intent.Tidy, api.PolicyName(p.Key()))
		}
	}

	for _, x := range r.exposure.Policies {
		if !slices.Contains(intent.Tidy, x.PolicyName) {
			continue
		}
		x.Parts = slices.DeleteFunc(slices.Clone(x.Parts), func(p api.ExcessPart) bool { return !p.OnlyRefused })
		if len(x.Parts) > 0 {
			intent.Remove = append(intent.Remove, api.Removal{PolicyName: x.PolicyName, Permissions: reasons.Keys(permissionsOf(x))})
		}
	}
}

// createdFirst orders edits so that a first policy precedes those that it replaces.
func createdFirst(a, b Document) int {
	rank := map[bool]int{true: 0, false: 1}
	return cmp.Compare(rank[a.Edit.Before == ""], rank[b.Edit.Before == ""])
}
