package cli

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// Withdrawal returns the patch for [api.PatchRequest.Refused], for the selected ends of the refused edges in a list. It is
// for the files of a directory or, if that is empty, for the active policies. A nil selects stands for all ends.
func (env *Env) Withdrawal(ctx context.Context, edges []api.HeldEdge, selects func(service string) bool, dir string) (p api.Patch, err error) {
	var ends []string
	for _, e := range edges {
		if e.State == "refused" {
			ends = append(ends, e.Client, e.Server)
		}
	}
	intent := api.PatchRequest{Refused: slices.DeleteFunc(ordered.Union(ends), func(end string) bool { return selects != nil && !selects(end) })}
	if len(intent.Refused) == 0 {
		return p, nil
	}
	if intent.Folder, err = env.Folder(dir); err != nil {
		return p, err
	}

	if env.Backend != nil {
		env.Backend.AllowOtherNamespaces()
	}
	p, err = env.RawClient().Patch(ctx, intent)
	if api.HasCode(err, api.BadRequest) || api.HasCode(err, api.NotFound) { // daemons up to v0.7.0 write no such rules
		return api.Patch{}, nil
	}
	return p, err
}
