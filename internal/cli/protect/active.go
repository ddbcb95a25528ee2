package protect

import (
	"context"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
)

// awaitActive waits until the nodes report some steps as active, so that the next run or a script sees its result. A
// service whose rules remain unconfirmed gets a blocker.
func (r *run) awaitActive(ctx context.Context, steps []*rollout.Step) error {
	// A user without access to the daemons has only ServiceGraph objects, which lag and do not report the protection.
	if r.Facts.Team {
		return nil
	}
	_, err := cli.AwaitActive(ctx, 250*time.Millisecond, func() (bool, error) {
		current := &rollout.Facts{}
		// The raw client does not filter by namespace, which matters because a step may edit other namespaces.
		if err := current.LoadPolicies(ctx, r.env.RawClient()); err != nil {
			return false, err
		}
		active := true
		for _, step := range steps {
			active = r.RecheckServices(step, current.Modes) && current.HasAll(step.Change) && active
		}
		return active, nil
	})
	return err
}
