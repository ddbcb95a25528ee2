package team

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
)

// Patch implements api.PathPatch for the ends in the user's namespace.
func (g *Graphs) Patch(ctx context.Context, r api.PatchRequest) (api.Patch, error) {
	if r.Alert != "" || len(r.Accepted)+len(r.Routes) > 0 {
		return api.Patch{}, g.refuse("without them, name the call as CLIENT SERVER PORT")
	}
	n, err := g.load(ctx, g.Namespace())
	if err != nil {
		return api.Patch{}, err
	}

	b, err := patch.New(patch.Source{State: n.state.At(n.view), Now: n.now, Namespace: n.name}, &r)
	if err != nil {
		return api.Patch{}, err
	}
	return b.Finish()
}
