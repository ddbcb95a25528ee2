package patch

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// callsPerRequest limits the duration of one request of [TryDenials].
const callsPerRequest = 256

// Fork returns a Builder whose edits and obstacles do not reach b. It shares the indexes of b, which are costly.
func (b *Builder) Fork() *Builder {
	return &Builder{Writer: b.Writer.Fork(), source: b.source, request: b.request, active: b.active}
}

// TrySeparately answers [api.PatchRequest.Separately], if that is set. check may be nil, or add obstacles to each fork.
func (b *Builder) TrySeparately(check func(fork *Builder)) {
	if !b.request.Separately {
		return
	}
	for _, named := range b.request.Calls {
		fork := b.Fork()
		_ = fork.DecideNamed(named) // an unknown name is no obstacle, and must not end the loop
		if check != nil {
			check(fork)
		}
		if len(fork.Patch.Obstacles) > 0 {
			b.Patch.Failing = append(b.Patch.Failing, named.Connection)
			b.Cover(slices.Concat(fork.decided, fork.covered)...)
		}
	}
}

// Requester returns the patch for an intent.
type Requester func(context.Context, api.PatchRequest) (api.Patch, error)

// TryDenials returns the calls for which "deny" would be refused, and which a result must therefore not advise. recorded has
// those that a review can refuse instead. If a request fails, its calls are omitted, and the command reports why.
func TryDenials(ctx context.Context, request Requester, calls []api.Connection) (refused, recorded []api.Connection) {
	for chunk := range slices.Chunk(calls, callsPerRequest) {
		intent := api.PatchRequest{Deny: true, Separately: true}
		for _, c := range chunk {
			intent.Calls = append(intent.Calls, api.Call{Connection: c})
		}
		if p, err := request(ctx, intent); err == nil {
			refused, recorded = append(refused, p.Failing...), append(recorded, p.Edges...)
		}
	}
	return refused, recorded
}
