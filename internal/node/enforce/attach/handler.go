// Package attach finds the containers of this node and adds them to the dataplane: from CNI calls, from NRI, from
// Docker events, from the CNI journal, and by listing running containers.
package attach

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/attach/chain"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/auditing"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

// Handler owns the clients of the container runtimes and the list of unprotected containers.
type Handler struct {
	cfg       *config.Config
	log       *slog.Logger
	now       func() time.Time
	index     *identity.Index
	alerts    health.Alerter
	health    *health.Status
	audit     *auditing.Log
	desired   *desired.State
	dataplane *dataplane.Manager
	hooks     Hooks

	runtimes    *runtimes.Sources
	references  referenceCache
	adding      sync.Map   // IDs of the workloads that are being added
	adopting    sync.Mutex // serializes adoptAll
	docker      dockerEvents
	subnets     nodeSubnets
	projects    projectClaims
	imageNames  imageNames
	imageWake   chan struct{} // requests a comparison of containers with their images
	unresolved  unresolved
	unprotected unprotected
	onlyListed  onlyListed
	onHost      atomic.Pointer[[]identity.Workload] // see [Handler.OnHost]
	chain       *chain.Monitor
	nri         nriState
	rescan      chan struct{} // requests a search for unprotected containers

	missedStarts missedStarts

	sampling sync.Mutex // serializes LearnOpen: each listing walks the TCP table of the whole machine
}

// Hooks are the calls into components that know about pods and other nodes.
type Hooks struct {
	// UnderSwitch reports whether the emergency switch let containers start without rules at a time.
	UnderSwitch func(time.Time) bool
	// AwaitPod waits briefly for the Kubernetes object of a pod and reports whether it exists.
	AwaitPod func(ctx context.Context, pod, uid string) bool
	// InInventory reports whether inventoryDir describes a pod.
	InInventory func(pod string) bool
	// NotifyNodes announces a new workload to the nodes of its peers. wait waits for their replies.
	NotifyNodes func(w dataplane.Workload, before uint64) (wait func(context.Context))
	// InstalledAt returns when Bulkhead was installed in the cluster, or zero.
	InstalledAt func(context.Context) time.Time
	// Unchained reports that new containers start without rules.
	Unchained func(problem string)
}

// New creates the Handler. Call Connect before using it.
func New(e env.Env, desired *desired.State, dp *dataplane.Manager) *Handler {
	h := &Handler{
		cfg:       e.Config,
		log:       e.Log,
		now:       e.Now,
		index:     e.Index,
		alerts:    e.Alerts,
		health:    e.Health,
		audit:     e.Audit,
		desired:   desired,
		dataplane: dp,
	}
	h.runtimes = runtimes.New(runtimes.Config{
		Containerd: h.cfg.Containerd,
		Podman:     h.cfg.Podman,
		Docker:     h.cfg.Docker,
		CRIO:       h.cfg.CRIO,
	})
	h.runtimes.AddContainerds(otherContainerds(h.cfg.Containerd)...)
	h.nri.settled, h.nri.settle = context.WithCancel(context.Background())
	h.chain = h.newChainMonitor()
	h.rescan = make(chan struct{}, 1)
	h.imageNames.store, h.imageNames.health = e.Store, e.Health
	h.imageWake = make(chan struct{}, 1)
	h.docker.wake = make(chan struct{}, 1)
	return h
}

// Connect sets the hooks.
func (h *Handler) Connect(hooks Hooks) { h.hooks = hooks }

// Run adopts containers that started without a successful CNI call until ctx ends.
func (h *Handler) Run(ctx context.Context) error {
	cniJournal := func(ctx context.Context) error {
		return routine.Every(ctx, cniJournalEvery, func() { h.AdoptCNIJournals(ctx) })
	}
	return routine.Group(ctx, cniJournal, h.followNRI, h.nri.after(h.chain.Run), h.nri.after(h.routineUnprotected),
		h.followDocker, h.routineDocker, h.routineRefused, h.followNomad, h.restorePodmanPorts, h.routineImages)
}

// LastUnprotected returns the containers that had no rules at the last check.
func (h *Handler) LastUnprotected() []api.Unprotected { return h.unprotected.last() }

func (h *Handler) countUnprotected() (n int) {
	for _, u := range h.unprotected.last() {
		if !u.HostNetwork {
			n++
		}
	}
	return n
}

// Collectors returns the metrics of the component.
func (h *Handler) Collectors() []prometheus.Collector {
	return []prometheus.Collector{
		telemetry.Gauge("bulkhead_unprotected_containers", "Containers of this node that could have rules but run without them.",
			telemetry.Single(h.countUnprotected)),
		telemetry.Gauge("bulkhead_cni_chained",
			"0 if the CNI plugin is missing from a chain that needs it, so that new containers start without rules; otherwise 1.",
			telemetry.Single(func() float64 { return telemetry.Bool(h.chain.Problem() == "") })),
		telemetry.Gauge("bulkhead_attached_through_nri",
			"1 if new pods get their rules through NRI instead of the CNI chain, so that they start open while the daemon is down; otherwise 0.",
			telemetry.Single(func() float64 { return telemetry.Bool(h.chain.State().Attachment == api.AttachmentNRI) })),
	}
}
