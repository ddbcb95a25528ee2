package desired_test

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// failingUndo makes the store refuse the undo of a pending change.
type failingUndo struct {
	*modelNode
	plan *desired.Plan
}

func (f *failingUndo) Prepare(p *desired.Plan) ([]gossip.Record, error) {
	if len(p.Change.Settled) > 0 {
		f.plan, p.Change.Put[""] = p, store.Policy{}
	}
	return f.modelNode.Prepare(p)
}

// An undo that cannot be stored reaches the cluster at once, and storing it later keeps the changes in between.
func TestUndoIsStoredLater(t *testing.T) {
	t.Parallel()
	now, cart := time.Now(), identity.Service{Namespace: "shop", Name: "cart"}
	n := newModelNode(t, "a", &now)
	disk := &failingUndo{modelNode: n}
	n.Desired.Connect(desired.Hooks{Dataplane: n.Dataplane, Replicator: disk, Edges: n.Observer.Edges, Applied: func(*desired.Plan, time.Time, int) {}})
	applyRequest(t, n.Node, api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "nobody")}, Mode: "enforce", ConfirmWithin: "1h"})
	desired.MissDeadline(n.Desired)
	if got := earlierRelease(t, n.keys, "shop/cart"); got != "learn" || len(n.Desired.Snapshot().Policies.ByRef) > 0 || n.Desired.PendingRow() == nil {
		t.Fatalf("other nodes have mode %s; pending: %+v", got, n.Desired.PendingRow())
	}
	if _, err := n.Query.Apply(t.Context(), api.ApplyRequest{Do: api.DoRollback}); !api.HasCode(err, api.Conflict) {
		t.Errorf("a second undo: %v", err)
	}
	applyRequest(t, n.Node, api.ApplyRequest{Mode: "alert", Services: []string{"shop/cart"}})
	applyRequest(t, n.Node, api.ApplyRequest{Mode: "learn", Services: []string{"*"}})
	delete(disk.plan.Change.Put, "")
	desired.MissDeadline(n.Desired)
	_ = n.Store.Close()
	n.start(t, &now)
	if s := n.Desired.Snapshot(); !s.Emergency() || s.Modes.Lifted().Of(cart) != policy.AlertMode || len(s.Policies.ByRef) > 0 || n.Desired.PendingRow() != nil {
		t.Errorf("after a restart: switch %+v, %d policies, pending %+v", s.Modes.Switch, len(s.Policies.ByRef), n.Desired.PendingRow())
	}
}
