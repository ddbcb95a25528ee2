// Package desired owns the desired state of a node: policies, modes and quarantines. Readers take an immutable
// [Snapshot]. Every change is a [Plan], which is committed to the store in one transaction before it is applied
// (commit.go).
//
// The deadline of a change that awaits confirmation counts from boot; after a reboot the wall clock applies.
//
// The emergency switch is applied from memory without the change lock, pushed over TCP, and stored afterwards. In a
// cluster it is one replicated key, which covers the mode records that are older. For earlier releases, each covered
// record is rewritten as a mask that they read as removed and that still contains its value (switch_records.go).
package desired

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/files/folder"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/auditing"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/lastgood"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// State holds the current snapshot and serializes changes to it.
type State struct {
	cfg    *config.Config
	log    *slog.Logger
	now    func() time.Time
	store  *store.Store
	index  *identity.Index
	alerts health.Alerter
	health *health.Status
	audit  *auditing.Log
	hooks  Hooks

	Signing     signing // immutable
	changes     prometheus.Histogram
	subscribers []func(*Plan)

	// change is held from the planning of a change until it is active. Hooks and subscribers run under it.
	change          sync.Mutex
	policyFolder    folder.Folder
	policyFiles     lastgood.Files[[]policy.Policy]
	unreadableModes bool  // the store has modes that this release cannot read
	undone          *Plan // reverts pending; active but not stored yet

	restoredModes []identity.Service // the services that had a stored mode at the start; see MigrateModes

	// publishing serializes writers of current. Quarantines and the emergency switch take only this lock, so they
	// never wait for a change.
	publishing sync.Mutex
	current    atomic.Pointer[Snapshot]

	quarantines quarantines

	joining     atomic.Pointer[joining]
	storedModes atomic.Pointer[Modes] // as the store has them
	lifted      atomic.Pointer[liftedModes]
	unstored    atomic.Pointer[unstoredSwitch]

	pending       *policyhistory.Confirmation
	clock         expiryClock
	expiryChecked atomic.Int64              // time of the last check for expired rules, in Unix nanoseconds
	joined        atomic.Pointer[time.Time] // when this node joined its cluster, while it waits for a policy history
	combined      atomic.Uint64             // see LastCombined
	dirLint       atomic.Pointer[policyDirLint]
}

// Hooks are the calls into components that import this package.
type Hooks struct {
	Dataplane  Dataplane
	Replicator Replicator
	// Edges returns the learned edges. Their services count as known.
	Edges func() []flow.Edge
	// CheckPromotion returns an error unless the evidence of the shadows supports their promotion. If after is not
	// zero it returns their evidence and what it lacks instead.
	CheckPromotion func(policies *Policies, shadows []store.PolicyRef,
		after uint64) (evidence map[store.PolicyRef]*store.Evidence, missing []string, err error)
	// NodeSees decides whether a local workload needs its own copies of large AddressGroups.
	NodeSees state.NodeSees
	// Overridden returns the policies of the Kubernetes API that another source overrides.
	Overridden func() map[store.PolicyRef]policy.Policy
	// Applied is called when the workloads have applied a plan, or the wait for them has timed out.
	Applied func(p *Plan, begin time.Time, synced int)

	// Publishing, if set, is called before a snapshot becomes current, unless only the emergency switch was turned on. It
	// must not call the State.
	Publishing func(*Snapshot)
	// Quarantined, if set, is called after quarantines have changed. The snapshots may have old identities.
	Quarantined func(who string, before, after *Snapshot)
}

// Dataplane applies the current snapshot to the local workloads.
type Dataplane interface {
	// Sync reconciles all workloads and returns how many are up to date.
	Sync(ctx context.Context, cause string) int
	// Count returns the number of workloads.
	Count() int
}

// Replicator shares changes with other nodes. It does nothing on a single node.
type Replicator interface {
	// ReplicatedKeys returns the replicated keys, or nil.
	ReplicatedKeys() *gossip.State
	// Prepare returns the records for a plan before it is committed. An error cancels the change.
	Prepare(*Plan) ([]gossip.Record, error)
	// Publish sends the records after the commit.
	Publish([]gossip.Record)
	// MarkActive records that they are active on this node, and whether all workloads have applied them.
	MarkActive(records []gossip.Record, synced bool)
}

// New creates the State. Call Connect before using it.
func New(e env.Env) *State {
	st := &State{
		cfg:          e.Config,
		log:          e.Log,
		now:          e.Now,
		store:        e.Store,
		index:        e.Index,
		alerts:       e.Alerts,
		health:       e.Health,
		audit:        e.Audit,
		policyFolder: folder.Folder{Dir: e.Config.PolicyDir, Log: e.Log},
		changes: telemetry.Duration("bulkhead_policy_change_duration_seconds",
			"Time from a change of policies or modes until it is in the kernel for all workloads of this node."),
	}
	st.quarantines.init()
	st.pending = policyhistory.NewConfirmation(st.moment)
	st.Signing = newSigning(st.cfg.Cluster, st.alertUnsigned)
	none, _ := state.NewPolicies(map[store.PolicyRef]Policy{}, st.now()) // an empty set is always valid
	st.current.Store(&Snapshot{Policies: none, Modes: st.newModes()})
	st.storedModes.Store(st.current.Load().Modes)
	st.joining.Store(&joining{})
	return st
}

// Connect sets the hooks.
func (st *State) Connect(hooks Hooks) { st.hooks = hooks }

// Subscribe registers a function that is called with each plan after it becomes the current snapshot and before the
// workloads are synchronized. Call it before Run.
func (st *State) Subscribe(f func(*Plan)) { st.subscribers = append(st.subscribers, f) }

// Run watches policyDir, expires rules, applies quarantines and reverts unconfirmed changes until ctx ends.
func (st *State) Run(ctx context.Context) error {
	watch := func(ctx context.Context) error { return st.policyFolder.Watch(ctx, st.reloadPolicies) }
	confirm := func(ctx context.Context) error { st.pending.Run(ctx, st.undo); return nil }
	return routine.Group(ctx, watch, st.routineExpiry, st.routineQuarantines, confirm)
}
