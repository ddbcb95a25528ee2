package kubesync

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Argo CD and Flux write the policies of a commit one by one, and no annotation can put a new policy before a changed one.
// If a rule moves between them, it may be in neither for a moment. The API does not show where a commit ends, so a pause
// stands for that.

const (
	// commitPause is the longest pause between the writes of a commit. It is the timeout of our webhook.
	commitPause = 2 * time.Second
	// maxCommitWait limits the delay that a busy controller causes.
	maxCommitWait = 10 * time.Second
)

// awaitCommit waits for the rest of a commit if a controller has taken something from a policy. A deletion, or a write of
// anyone else, ends the wait.
func (k *API) awaitCommit(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxCommitWait)
	defer cancel()
	for waits := false; ; {
		list := k.queuedByControllers()
		waits = waits || slices.ContainsFunc(list, k.losesPart)
		if hasMore := len(k.changed) > 0; len(list) == 0 || !waits && !hasMore {
			return
		}

		select {
		case <-k.changed:
		case <-time.After(commitPause):
			return
		case <-ctx.Done():
			return
		}
	}
}

// queuedByControllers returns the queued objects, or nil unless controllers have just written all of them.
func (k *API) queuedByControllers() []*live.Object {
	k.mu.Lock()
	defer k.mu.Unlock()
	list := slices.Collect(maps.Values(k.policies))
	if slices.ContainsFunc(list, func(o *live.Object) bool { return o == nil || o.Source == "" || o.Seen.IsZero() }) {
		return nil
	}
	return list
}

// losesPart reports whether an object changes an active policy by more than further rules or a stricter mode.
func (k *API) losesPart(o *live.Object) bool {
	if !o.Kind.HoldsPolicies() {
		return false
	}
	next, usable, _ := ReadPolicy(o)
	active, exists := k.desired.Snapshot().Policies.ByRef[store.PolicyRefOf(&next)]
	if !usable || !exists {
		return false
	}

	old := &active.Policy
	for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
		if len(policytext.Minus(old.Rules(d), next.Rules(d))) > 0 {
			return true
		}
		policytext.SetRules(&next, d, old.Rules(d))
	}
	return !policytext.SameRules(old, &next) || next.WorkloadMode() < old.WorkloadMode()
}
