package protect

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// owners implements [rollout.Owners].
type owners struct {
	env      *cli.Env
	out      string
	editable map[policy.Key]bool // the policies in the output directory, or else the answers so far
}

func newOwners(env *cli.Env, out string) (*owners, error) {
	o := &owners{env: env, out: out, editable: map[policy.Key]bool{}}
	read, err := env.Folder(out)
	if read == nil || err != nil {
		return o, err
	}
	for _, p := range folder.Policies(read) {
		o.editable[p.Key()] = true
	}
	return o, nil
}

func (o *owners) Editable(ctx context.Context, key policy.Key) bool {
	if _, known := o.editable[key]; !known && o.out == "" {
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
