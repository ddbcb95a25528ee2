// Package node wires the components of the daemon, which are its subpackages. Each component owns its state, locks
// and metrics. It calls the components created before it directly, and later ones only through its hooks (hooks.go).
// Package daemon starts and stops them.
//
// A component's constructor receives the shared services (package env). Hooks are synchronous, so that an ADD or --wait
// returns only when the work is done.
package node

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/alerting"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/delivery"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/outage"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/unprotected"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/attach"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/netsetup"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/protection"
	"github.com/bulkhead-firewall/bulkhead/internal/node/features/export"
	"github.com/bulkhead-firewall/bulkhead/internal/node/features/historystore"
	"github.com/bulkhead-firewall/bulkhead/internal/node/features/policystatus"
	"github.com/bulkhead-firewall/bulkhead/internal/node/features/publish"
	"github.com/bulkhead-firewall/bulkhead/internal/node/features/shadow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/features/tracing"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/removednodes"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/auditing"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
	"github.com/bulkhead-firewall/bulkhead/internal/node/serve/httpserve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/serve/query"
	"github.com/bulkhead-firewall/bulkhead/internal/node/serve/webhook"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/cluster"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/kubesync"
)

// Node has the components of one daemon, in dependency order. No component has access to this struct.
type Node struct {
	Store        *store.Store
	Index        *identity.Index
	Hub          *fanout.Hub
	Ledger       *ledger.Ledger // nil on a single node
	Metrics      *prometheus.Registry
	Alerts       *alerting.Pipeline
	Health       *health.Status
	Audit        *auditing.Log
	Host         *hostnet.Monitor
	Delivery     *delivery.Sinks
	Desired      *desired.State
	Setup        *netsetup.Baseline
	Dataplane    *dataplane.Manager
	Protection   *protection.Survey
	Attach       *attach.Handler
	History      *record.Recorder
	RemovedNodes *removednodes.Tracker
	Observer     *observe.Observer
	Shadows      *shadow.Tracker
	Alerting     *alerting.Manager
	Outage       *outage.Monitor
	Unprotected  *unprotected.Watcher
	Inventory    *kubesync.Inventory
	Kubernetes   *kubesync.API   // nil without an API server
	Cluster      *cluster.Member // nil on a single node
	Publisher    *publish.Publisher
	Tracing      *tracing.Exporter
	Export       *export.Exporter
	HTTP         *httpserve.Server
	Query        *query.Service
	PolicyStatus *policystatus.Writer
	Webhook      *webhook.Webhook
}

// New creates and connects the components. It opens nothing, starts nothing and needs no privileges.
func New(cfg *config.Config, log *slog.Logger, now func() time.Time) *Node {
	n := &Node{
		Store: &store.Store{}, Index: newIndex(cfg), Metrics: prometheus.NewRegistry(),
		Alerts: alerting.NewPipeline(cfg.Node), Health: health.New(log),
	}
	n.Hub = newHub(cfg, n.Index)
	if cfg.Cluster != nil {
		n.Ledger = ledger.New(n.Store, n.Hub, log, now)
	}
	n.Audit = auditing.New(cfg, now, n.Store, n.Health)
	e := env.Env{Config: cfg, Log: log, Now: now, Store: n.Store, Index: n.Index, Alerts: n.Alerts, Health: n.Health,
		Audit: n.Audit, Hub: n.Hub, Ledger: n.Ledger, NetlinkErrors: telemetry.NewNetlinkErrors()}
	n.create(e)
	n.connect(e)
	n.registerMetrics(e.NetlinkErrors)
	return n
}

// create creates the components in dependency order.
func (n *Node) create(e env.Env) {
	// These turn the desired state into rules.
	n.Host = hostnet.New(e)
	n.Delivery = delivery.New(e)
	n.Desired = desired.New(e)
	n.Setup = netsetup.New(e)
	n.Dataplane = dataplane.New(e, n.Host, n.Desired, n.Setup)
	n.Protection = protection.New(e.Config.Node, n.Desired, n.Hub)
	n.Attach = attach.New(e, n.Desired, n.Dataplane)

	// These observe traffic, Kubernetes and the other nodes.
	n.History = record.New(e, n.Desired)
	n.RemovedNodes = removednodes.New(e, n.History)
	n.Observer = observe.New(e, n.Desired, n.Setup, n.Dataplane)
	n.Shadows = shadow.New(e, n.Desired, n.Dataplane, n.Observer)
	n.Alerting = alerting.New(e, n.Alerts, n.Delivery, n.Desired, n.Setup, n.Dataplane, n.Observer)
	n.Outage = outage.New(e, n.Desired)
	n.Unprotected = unprotected.New(e, n.Desired)
	n.Inventory = kubesync.NewInventory(e, n.Dataplane)
	n.Kubernetes = kubesync.NewAPI(e, n.Desired, n.Dataplane, n.Inventory)
	n.Cluster = cluster.New(e, n.Alerts, n.Desired, n.Setup, n.Dataplane, n.Observer, n.Kubernetes, n.Inventory)

	// These serve and publish the state of the others.
	n.Tracing = tracing.New(e, n.Desired, n.Dataplane)
	n.Export = export.New(e, n.History)
	n.HTTP = httpserve.New(e, n.Metrics, n.Dataplane)
	n.Query = query.New(query.Options{
		Env: e, Pipeline: n.Alerts, Delivery: n.Delivery, Desired: n.Desired, Dataplane: n.Dataplane, Attach: n.Attach, Observer: n.Observer,
		Shadows: n.Shadows, Alerting: n.Alerting, Kubernetes: n.Kubernetes, Cluster: n.Cluster, HTTP: n.HTTP, Protection: n.Protection,
		Inventory: n.Inventory, History: n.History, Outage: n.Outage,
		RemovedNodes: n.RemovedNodes, HistoryStore: historystore.New(e), Host: n.Host,
	})
	n.Publisher = publish.New(publish.Options{
		Env: e, Pipeline: n.Alerts, Desired: n.Desired, Observer: n.Observer, Kubernetes: n.Kubernetes, Cluster: n.Cluster,
		Inventory: n.Inventory, LookedUp: n.Query.LookedUp,
	})
	n.PolicyStatus = policystatus.New(e, n.Desired, n.Protection, n.Shadows, n.Kubernetes)
	n.Webhook = webhook.New(e, n.Desired, n.Kubernetes, n.HTTP, n.Query)
}

func newHub(cfg *config.Config, index *identity.Index) *fanout.Hub {
	if cfg.Kubernetes == nil {
		return fanout.New(cfg.Node, nil)
	}
	return fanout.New(cfg.Node, index)
}

func newIndex(cfg *config.Config) *identity.Index {
	index := identity.NewIndex(cfg.Node)
	index.SetNetworks(cfg.Networks)
	index.SetPodBlocks(cfg.PodBlocks)
	index.SetResolvers(cfg.Resolvers)
	index.SetLabelOrder(cfg.LabelOrder)
	index.SetBuiltIns(cfg.AllowNode, cfg.AllowDNS)
	return index
}

func (n *Node) registerMetrics(shared prometheus.Collector) {
	n.Metrics.MustRegister(shared, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	n.Metrics.MustRegister(slices.Concat(
		n.Delivery.Collectors(), n.Desired.Collectors(), n.Dataplane.Collectors(), n.Attach.Collectors(), n.Observer.Collectors(),
		n.Alerting.Collectors(), n.Kubernetes.Collectors(), n.Cluster.Collectors(), n.Query.Collectors(), n.Protection.Collectors(),
	)...)
}

// Restore loads the state of the components from the open store. It does not touch the kernel.
func (n *Node) Restore() error {
	n.Ledger.Restore()
	n.Unprotected.Restore()
	n.Alerting.Restore()
	if err := n.Desired.Restore(n.Kubernetes.Restore); err != nil {
		return err
	}
	n.Alerting.Reevaluate() // later changes are compared with the policies under which the alerts were raised
	n.Observer.NotePolicies()
	before := n.Desired.Snapshot()
	n.History.Restored(before)
	n.Kubernetes.ResumeHistory(n.History.LatestChanges)
	if err := n.Desired.LoadPolicyDir(); err != nil {
		return fmt.Errorf("policyDir: %w", err)
	}
	if after := n.Desired.Snapshot(); after.Policies != before.Policies {
		n.History.AddChange(api.RecordedChange{Number: after.Generation, Cause: desired.CauseFiles, Late: true}, before, after)
		n.Unprotected.FilesLoaded(before, after)
	}
	if err := n.Inventory.Restore(); err != nil {
		return fmt.Errorf("inventoryDir: %w", err)
	}
	n.Desired.RestorePending()
	n.Setup.Restore()
	n.RemovedNodes.Restore()
	n.Shadows.Restore()
	n.Observer.Restore()
	n.Attach.RestoreImageNames()
	return nil
}

// AddToLedger adds to the ledger all that this node has observed. Call it before the node leaves its cluster.
func (n *Node) AddToLedger() {
	n.Shadows.AddToLedger(true)
	n.Alerting.StoreAlerts()
}
