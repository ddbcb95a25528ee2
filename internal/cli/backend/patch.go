package backend

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
)

// patch implements api.PathPatch. A live edit of a policy that another tool manages would be reverted, so the patch is
// computed again without such policies. Their services then get separate ones.
func (b *Cluster) patch(ctx context.Context, r api.PatchRequest) (api.Patch, error) {
	r.Kubernetes = true
	for {
		p, err := b.daemon.Patch(ctx, r) // sets b.graphs if RBAC denies it
		if graphs := b.graphs.Load(); graphs != nil {
			p, err = graphs.Patch(ctx, r)
		}
		if err != nil || r.Folder != nil {
			return p, err
		}

		known := len(r.Fixed)
		for _, e := range p.Edits {
			if e.Before == "" || slices.Contains(r.Fixed, e.PolicyName) {
				continue
			}
			live, err := b.find(ctx, e.PolicyName)
			if err != nil {
				return p, err
			}
			if managedBy(edit{live, live}) != "" {
				r.Fixed = append(r.Fixed, e.PolicyName)
			}
		}
		if len(r.Fixed) == known {
			return p, nil
		}
	}
}

// checkVersions verifies that the live objects are those from which a patch was computed. The writes are conditional on
// these objects, so a change by another client is never overwritten.
func checkVersions(patch []api.PolicyText, edits []edit) error {
	for _, e := range edits {
		i := slices.IndexFunc(patch, func(t api.PolicyText) bool { return t.PolicyName == e.object().name() })
		if i < 0 {
			continue
		}

		var text []byte
		if e.before != nil {
			text, _ = json.Marshal(e.before.manifest()) // it was decoded from JSON
		}
		if err := change.CheckVersion(patch[i], string(text)); err != nil {
			return err
		}
	}
	return nil
}
