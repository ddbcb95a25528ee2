package protect

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// owners implements [rollout.Owners].
type owners struct {
	env      *cli.Env
	folder   *patch.Folder       // nil without an output directory
	editable map[policy.Key]bool // the answers so far

	withoutFile map[string]bool // see [owners.HasNoFile]; nil until it is needed
}

func newOwners(env *cli.Env, out string) (*owners, error) {
	o := &owners{env: env, editable: map[policy.Key]bool{}}
	read, err := env.Folder(out)
	if read == nil || err != nil {
		return o, err
	}
	o.folder, err = patch.ParseFolder(read)
	return o, err
}

func (o *owners) Editable(ctx context.Context, key policy.Key) bool {
	if o.folder != nil {
		return o.folder.Editable(key) || o.env.MayAdopt(ctx, key)
	}
	if _, known := o.editable[key]; !known {
		o.editable[key] = o.env.Backend == nil || !o.env.Backend.IsManaged(ctx, api.PolicyName(key))
	}
	return o.editable[key]
}

func (o *owners) ManagerOf(ctx context.Context, label api.ModeLabel) string {
	if o.env.Backend == nil {
		return ""
	}
	return o.env.Backend.ManagerOf(ctx, label)
}
