package patch

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// Undeniable explains why a result does not advise "deny" for a call.
const Undeniable = "denying only this call would not reliably block it"

// MaxTriedDenials limits the calls of [TryDenial] for one list, because each surveys all nodes. Further denials are advised
// untried, and report their own obstacles.
const MaxTriedDenials = 32

// Requester returns the patch for an intent.
type Requester func(context.Context, api.PatchRequest) (api.Patch, error)

// TryDenial returns the patch of "deny" for the calls or the alert of an intent, and whether that command would be refused.
// A result advises the command only if it would not. If the request fails, the patch is empty, and the command reports why.
func TryDenial(ctx context.Context, request Requester, intent api.PatchRequest) (p api.Patch, refused bool) {
	intent.Deny = true
	p, err := request(ctx, intent)
	if err != nil {
		return api.Patch{}, false
	}
	return p, len(p.Obstacles) > 0
}

// About returns the intent for one connection.
func About(c api.Connection) api.PatchRequest {
	return api.PatchRequest{Calls: []api.Call{{Connection: c}}}
}
