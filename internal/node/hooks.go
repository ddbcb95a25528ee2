package node

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/alerting"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/delivery"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/detectors"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/outage"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/unprotected"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/attach"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/netsetup"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
)

// connect sets the hooks through which a component calls components that it cannot import, because they import it.
func (n *Node) connect(e env.Env) {
	n.connectFlows(e)
	n.connectChanges()
}

// connectFlows sets the path of a flow record: from the dataplane to observe, alerting and delivery.
func (n *Node) connectFlows(e env.Env) {
	beacons := &detectors.Beacons{Config: e.Config, Graph: n.Observer.Graph}
	n.Dataplane.Connect(dataplane.Hooks{
		Flow:            n.Attach.WithoutEarlyPackets(n.Observer.HandleRecord),
		Ended:           n.Observer.HandleEnded,
		Lookup:          n.Observer.HandleLookup,
		Sent:            n.Observer.Sent,
		Reconciled:      n.History.Confirm,
		Listed:          n.Inventory.Listed,
		NetworksChanged: n.Attach.SyncNetworks,
		DockerStarting:  n.Attach.DockerWasStarting,
		Reports:         n.Protection.Reports,
		Changed: func(id string) {
			n.Attach.WorkloadChanged(id)
			n.Cluster.WorkloadChanged(id)
			n.Observer.WorkloadChanged(id)
			n.History.Confirm(id)
			if n.Index.View().Workload(id) == nil {
				beacons.Forget(id)
			}
		},
	})
	n.Observer.Connect(observe.Hooks{
		Cluster:   n.Cluster,
		Manifests: n.Inventory,
		History:   n.History,
		Declared:  n.Attach.References,
		LearnOpen: n.Attach.LearnOpen,
		Counted:   n.Shadows.Count,
		LookedUp:  n.Shadows.CountLookup,
		Report:    n.Alerting.Report,
		Storing:   n.Alerting.StoreAlerts,
		Decided:   n.Alerting.AckDecided,
		Detectors: []observe.Detector{
			beacons,
			detectors.NodeCall{},
			detectors.NewHost{Config: e.Config, Graph: n.Observer.Graph},
			&detectors.Protocols{Env: e, Dataplane: n.Dataplane, Observer: n.Observer, Detected: n.Alerting.ProtocolDetected},
		},

		KnowsPods:    n.Kubernetes.KnowsPods,
		Announced:    n.Cluster.ServicesOf,
		LastServices: n.RemovedNodes.LastServices,
	})
	n.History.Connect(record.Hooks{
		Rules: n.Dataplane.Confirmed, Open: n.Attach.OpenRecords, Identify: n.Observer.OpenCalls, HasElder: n.RemovedNodes.HasElder,
	})
	n.Setup.Connect(netsetup.Hooks{IsNew: n.Observer.IsNew, TeachesItself: n.Observer.TeachesItself})
	n.Alerting.Connect(alerting.Hooks{
		ApplyJudged: n.Query.ApplyJudged, CheckDenials: n.Query.CheckDenials, Sinks: []alert.Sink{n.Kubernetes}, StateSince: n.Cluster.StateSince,
	})
	n.Delivery.Connect(delivery.Hooks{Alerts: n.Alerts.List.List, CheckDenials: n.Query.CheckDenials})
}

// connectChanges sets the paths on which changes of policies, containers and the host reach the dataplane and the cluster.
func (n *Node) connectChanges() {
	n.Desired.Connect(desired.Hooks{
		Dataplane:      n.Dataplane,
		Replicator:     n.Cluster,
		Edges:          n.Observer.Edges,
		CheckPromotion: n.Shadows.CheckPromotion,
		Overridden:     n.Kubernetes.Overridden,
		NodeSees:       n.Dataplane.NodeSees,
		Applied:        n.Tracing.Export,
		Publishing:     n.Outage.Publishing,
		Quarantined: func(who string, before, after *desired.Snapshot) {
			n.History.Quarantined(who, before, after)
			n.Unprotected.Quarantined(who, before, after)
		},
	})
	n.Shadows.Connect(n.Query.ApplyJudged)
	n.Desired.Subscribe(n.Alerting.RememberChange)
	n.Desired.Subscribe(n.Shadows.PoliciesChanged)
	n.Desired.Subscribe(n.Observer.PlanApplied)
	n.Desired.Subscribe(n.History.PlanApplied)
	n.Desired.Subscribe(n.Outage.PlanApplied)
	n.Desired.Subscribe(n.Unprotected.PlanApplied)
	n.Kubernetes.OnChange(func(p *desired.Plan, c api.RecordedChange) {
		n.History.AddPlan(p, c)
		n.Unprotected.Mirrored(p, c)
	})
	n.Unprotected.Connect(unprotected.Hooks{
		Alerts: n.Alerting.OfKind, CloseAlert: n.Alerting.Close, Synced: n.Kubernetes.Synced, Journal: n.Kubernetes.Journal,
		Terminating: n.Kubernetes.Terminating, Controllers: n.Kubernetes.Controllers, WithManagers: n.Kubernetes.WithManagers,
		Changes: func(ctx context.Context) api.ObjectHistory {
			h, _ := n.Query.ObjectHistory(ctx) // it logs a failure to read, and still returns the current changes
			return h
		},
	})

	n.Protection.Connect(func() state.Report {
		report := n.Dataplane.ActiveRules()
		_, pods := n.Attach.Chain()
		report.Unchained = pods.Problem != ""
		return report
	})
	if n.Cluster != nil {
		n.Hub.Connect(n.Cluster.Transport())
		n.Hub.ConnectGossip(n.Cluster.PublishedVersion)
		n.Hub.ConnectForgotten(n.Cluster.IsForgotten)
	}
	n.Hub.ConnectKubernetes(n.Kubernetes.NodeEnded)
	n.Outage.Connect(outage.Hooks{
		Publish:    n.Cluster.PublishEarlier,
		Published:  n.Cluster.WorkloadsOf,
		Replaced:   n.Cluster.WasReplaced,
		Leaving:    n.Kubernetes.RemovesNode,
		Leading:    n.Kubernetes.Leading,
		Alerts:     n.Alerting.OfKind,
		CloseAlert: n.Alerting.Close,
		EndAlert:   n.Alerting.End,
		StartsOpen: n.Attach.StartsWithoutDaemon,

		RulesRemoved: n.History.RulesRemoved,
	})
	n.Attach.Connect(attach.Hooks{
		AwaitPod:    n.Kubernetes.AwaitPod,
		InInventory: n.Inventory.Lists,
		NotifyNodes: n.Cluster.NotifyNodes,
		InstalledAt: n.Kubernetes.InstalledAt,
		Unchained:   n.Kubernetes.ReportUnchained,
		UnderSwitch: n.Outage.UnderSwitch,
	})
	n.Host.Connect(hostnet.Hooks{
		AddrsChanged:    n.Dataplane.UpdateNodeAddrs,
		InUse:           n.Dataplane.UsesHostEnd,
		RedirectChanged: n.Dataplane.RedirectChanged,
	})
}
