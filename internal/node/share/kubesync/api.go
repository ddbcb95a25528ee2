// Package kubesync feeds Kubernetes objects into the identity index and the desired state. [API] watches an API
// server, and [Inventory] reads manifests from inventoryDir.
//
// Nodes both watch the API and gossip. Only the API knows the pods of nodes without a daemon, and either source is
// enough while the other is slow or down. For remote pods, only identity data such as names, labels, addresses and
// ports is kept.
//
// Pods are applied while their list is read, because a decoded list would be the peak of the daemon's memory. Only a
// complete list removes any.
package kubesync

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/kubesync/leader"
	"github.com/bulkhead-firewall/bulkhead/internal/version"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

const (
	// apiWait limits how long the daemon waits for the API server at its start, and how long a CNI ADD waits for its pod
	// object. Cached objects apply meanwhile.
	apiWait = 5 * time.Second
	// apiStoreEvery is the interval at which objects are cached in the store.
	apiStoreEvery = time.Second
	// apiStoreBatch is the number of changed objects that are stored without waiting, which limits the memory of a list.
	apiStoreBatch = 1000
)

// API mirrors the objects of an API server. A nil API has no objects.
type API struct {
	cfg       *config.Config
	log       *slog.Logger
	now       func() time.Time
	store     *store.Store
	index     *identity.Index
	health    *health.Status
	desired   *desired.State
	dataplane *dataplane.Manager
	inventory *Inventory

	source  *live.Source
	elector *leader.Elector

	partialCache bool // the stored value of store.PartialCache; owned by routineStore

	// These are owned by Restore, and then by the goroutine that lists pods.
	restoredPods map[string]string   // IDs of the cached pods of other nodes, by digest; nil once a list has changed the index
	unlistedPods map[string]struct{} // IDs of the pods that the current list has not had yet

	recorder      *live.Recorder // of Events at pods and this node
	posted        postedEvents
	templates     templateCache
	objectHistory objectHistory
	orphans       orphans
	installed     atomic.Pointer[time.Time] // see InstalledAt

	mu           sync.Mutex
	localPods    map[string]string       // UIDs of the pods of this node, by namespace/name
	terminating  map[string]bool         // the pods that are being deleted, by namespace/name
	objects      map[string]*knownObject // all but pods and policies, by objectKey
	policies     map[string]*live.Object // changed policies and Namespaces that are not active yet, by objectKey; nil: deleted
	commits      commits                 // decides which of them wait
	cancelSettle func()                  // ends the wait for workloads; nil if there is none
	applying     bool                    // routinePolicies is applying a batch
	refused      map[string]*live.Object // policies whose name another source uses
	problems     map[string]string       // why an object is not active as written, by objectKey
	verdicts     map[string]verdict      // Events about policies that are not written yet
	warned       map[string]string       // the last Event written for each policy, by objectKey
	uids         map[string]string       // of policies, by objectKey

	native       map[string]NativeObject // by objectKey
	invalidModes map[string]string       // errors in mode labels and annotations, by namespace

	findings         map[string]string // lint findings, by objectKey
	findingsReported map[string]string // the findings that were written as Events
	lintDue          time.Time         // zero: nothing has changed since the last lint run

	unstored map[string][]byte // by objectKey; nil: gone
	updated  chan struct{}     // closed and replaced at every change
	lag      time.Duration     // the time from receiving the latest policy until it was active

	changed   chan struct{} // size 1: policies has new entries
	batchFull chan struct{} // size 1: unstored has apiStoreBatch objects

	nodesChanged chan struct{} // size 1; see NodesChanged

	awaitedPods atomic.Int32
}

// objectKey returns the store key of an object, such as "pods/shop/web-0".
func objectKey(kind live.Kind, namespace, name string) string {
	return string(kind) + "/" + live.Key(namespace, name)
}

// NewAPI creates the API, or returns nil if none is configured.
func NewAPI(e env.Env, desired *desired.State, dp *dataplane.Manager, inventory *Inventory) *API {
	if e.Config.Kubernetes == nil {
		return nil
	}
	k := &API{
		cfg:          e.Config,
		log:          e.Log,
		now:          e.Now,
		store:        e.Store,
		index:        e.Index,
		health:       e.Health,
		desired:      desired,
		dataplane:    dp,
		inventory:    inventory,
		localPods:    map[string]string{},
		terminating:  map[string]bool{},
		objects:      map[string]*knownObject{},
		policies:     map[string]*live.Object{},
		commits:      newCommits(),
		refused:      map[string]*live.Object{},
		problems:     map[string]string{},
		verdicts:     map[string]verdict{},
		warned:       map[string]string{},
		uids:         map[string]string{},
		unstored:     map[string][]byte{},
		native:       map[string]NativeObject{},
		invalidModes: map[string]string{},
		updated:      make(chan struct{}),
		changed:      make(chan struct{}, 1),
		batchFull:    make(chan struct{}, 1),
		nodesChanged: make(chan struct{}, 1),
		orphans:      orphans{pods: map[string]identity.Workload{}},
	}
	k.inventory.kubernetes = k
	k.objectHistory.retained = ledger.Register(e.Ledger, "changes", retainedRules)
	k.objectHistory.listed = ledger.Register(e.Ledger, "numbers", listedRules)
	k.objectHistory.since = uint64(k.now().Unix()) - 1 // changes are numbered by their time; see nextNumber
	if k.gatesNode() {
		k.health.Block("kubernetes", "pods and policies have not been read from the Kubernetes API yet; see bulkhead status")
	}
	return k
}

// Open loads the credentials for the API server.
func (k *API) Open() (err error) {
	if k == nil {
		return nil
	}
	c := k.cfg.Kubernetes
	settings := live.Config{
		Kubeconfig: c.Kubeconfig,
		InCluster:  c.InCluster,
		LabelOrder: k.cfg.LabelOrder,
		Agent:      "bulkheadd/" + version.Release(),
	}
	k.source, err = live.New(settings, k, k.log)
	if err == nil {
		k.recorder = k.source.Recorder(k.cfg.Node)
		k.elector = k.newElector()
	}
	return err
}

// Run follows the API server until ctx ends.
func (k *API) Run(ctx context.Context) {
	if k == nil {
		return
	}
	routine.All(ctx, k.source.Run, k.elector.Run,
		k.routinePolicies, k.routineStore, k.routineCoverage, k.routineReport, k.routineNode)
	k.recorder.Close()
}

// CatchUp waits a limited time until the objects of the API server are applied.
func (k *API) CatchUp(ctx context.Context) {
	if k == nil {
		return
	}
	begin := time.Now()
	synced := k.await(ctx, func() bool { return k.source.Status().Synced })
	if !synced {
		k.log.Warn("starting with cached Kubernetes objects", "took", time.Since(begin), "err", k.source.Status().Why)
	}
	k.updateCoverage()
}

// await waits until a condition is true and no policy is queued. It gives up after apiWait or when the API server is
// unreachable.
func (k *API) await(ctx context.Context, condition func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, apiWait)
	defer cancel()
	for {
		k.mu.Lock()
		updated := k.updated
		idle := len(k.policies) == 0 && !k.applying
		k.mu.Unlock()
		if idle && condition() {
			return true
		}
		select {
		case <-updated:
		case <-time.After(50 * time.Millisecond): // the status of the source changes without a notification
		case <-ctx.Done():
			return false
		}
		if s := k.source.Status(); !s.Reached && s.Asked {
			return false
		}
	}
}

// NoObject is logged when an ADD continues without the pod object.
const NoObject = "the Kubernetes API has not reported this pod yet; using the runtime's metadata until then"

// AwaitsPod reports whether a call of AwaitPod is waiting. The source then does not delay a list of pods.
func (k *API) AwaitsPod() bool { return k.awaitedPods.Load() > 0 }

// AwaitPod waits for the object of a new pod and reports whether it exists. It does not wait if uid is empty, as it
// is outside Kubernetes.
func (k *API) AwaitPod(ctx context.Context, pod, uid string) bool {
	if k == nil || uid == "" {
		return k.lists(pod)
	}
	exists := func() bool {
		knownUID, _ := k.localPod(pod)
		return knownUID == uid
	}
	k.awaitedPods.Add(1)
	defer k.awaitedPods.Add(-1)
	begin := time.Now()
	answered := k.await(ctx, func() bool { return exists() || k.source.Refused(live.Pods) })
	if !answered {
		k.log.Warn(NoObject, "workload", pod, "took", time.Since(begin))
	}
	return exists()
}

// lists reports whether the API server has a pod of this node by that name.
func (k *API) lists(pod string) bool {
	if k == nil {
		return false
	}
	_, here := k.localPod(pod)
	return here
}

// notifyLocked wakes all waiters.
func (k *API) notifyLocked() {
	close(k.updated)
	k.updated = make(chan struct{})
}
