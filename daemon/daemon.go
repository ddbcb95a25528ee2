// Package daemon is bulkheadd: it starts and stops the components in internal/node and serves their API. State that
// must survive a crash is stored before it is applied. Rules stay in the kernel when the daemon stops, and the next
// daemon takes them over.
//
// The types that other programs use are aliases of types in the components.
package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	systemd "github.com/coreos/go-systemd/v22/daemon"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api/server"
	components "github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/heaplimit"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Daemon is the node daemon. Its exported methods, other than Run, implement the API.
type Daemon struct {
	cfg  *config.Config
	log  *slog.Logger
	node *components.Node

	started *startConfig // zero unless Main has read the configuration; a pointer keeps Daemon comparable
}

// New creates a daemon. It has no effect on the system before Run.
func New(cfg config.Config, log *slog.Logger) *Daemon {
	return &Daemon{cfg: &cfg, log: log, node: components.New(&cfg, log, time.Now), started: new(startConfig)}
}

// Run opens the socket and the store, restores the previous state, notifies the init system and works until ctx ends.
// All rules stay active when it returns.
//
// It fails without changing the kernel if another daemon has the socket or the store, or the state cannot be read.
func (d *Daemon) Run(ctx context.Context) (err error) {
	n := d.node
	n.Health.Start(time.Now())
	// The socket and the store come first: a second daemon must exit before it touches the kernel.
	socket, err := d.listen()
	if err != nil {
		return err
	}
	defer socket.Close()
	watchdog, stopWatchdog := d.startWatchdog(ctx)
	defer stopWatchdog()
	n.Outage.Open()
	if err := n.Dataplane.CheckKernel(); err != nil {
		return err
	}
	recovery, err := store.Recover(n.Store, d.cfg.StateDir, time.Now(), d.log)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.Store.Close()) }()
	stopDelivery, err := n.Delivery.Open()
	if err != nil {
		return err
	}
	defer stopDelivery()
	stopExport, err := n.Export.Open()
	if err != nil {
		return err
	}
	defer stopExport()
	d.reportRecovery(recovery)
	if err := n.Cluster.Join(context.WithoutCancel(ctx)); err != nil {
		return err
	}
	defer n.Cluster.Stop()
	if err := n.Kubernetes.Open(); err != nil {
		return fmt.Errorf("kubernetes: %w", err)
	}
	if err := n.Restore(); err != nil {
		return fmt.Errorf("%w; the active rules stay as they are", err)
	}
	closeDataplane, err := n.Dataplane.Open(recovery.Lost)
	if err != nil {
		return err
	}
	defer closeDataplane()
	return d.work(ctx, socket, watchdog)
}

// work runs the components in two groups. The background group outlives the API server and the workloads, so that
// their last flows and alerts are processed and stored.
func (d *Daemon) work(ctx context.Context, socket *server.Server, watchdog *watchdog) error {
	n := d.node
	backgroundCtx, stopBackground := context.WithCancel(context.WithoutCancel(ctx))
	defer stopBackground()
	var background sync.WaitGroup
	background.Go(func() {
		routine.All(backgroundCtx, n.Dataplane.Serve, n.Setup.Run, n.Observer.Run, n.Alerting.Run, n.Tracing.Run, n.Ledger.Run)
	})
	background.Go(func() { n.HTTP.Run(backgroundCtx, socket.Handler()) })
	n.Outage.ApplySwitch(ctx)
	n.Cluster.CatchUp(ctx)
	background.Go(func() { n.Kubernetes.Run(backgroundCtx) })
	n.Kubernetes.CatchUp(ctx)

	err := d.takeOver(ctx, watchdog)
	watchdog.started.Store(true)
	background.Go(func() { n.History.Run(backgroundCtx) })
	if err == nil {
		d.log.Info("ready", "node", d.cfg.Node, "count", n.Dataplane.Count(), "took", time.Since(n.Health.StartTime()))
		n.Health.SetUnready("") // without a reason, the daemon is ready
		n.Outage.ConfirmGrace()
		n.Outage.ReportConfig(d.started.invalid)
		if err := d.started.keep(); err != nil {
			d.log.Warn("the configuration is not kept as the last valid one", "err", err)
		}
		d.notify(systemd.SdNotifyReady)
		background.Go(func() { heaplimit.ReleaseUnused(backgroundCtx) })
		err = routine.Group(ctx, socket.Run, n.Host.Run, n.Desired.Run, n.Dataplane.Run, n.Attach.Run,
			n.Shadows.Run, n.Alerting.RunResponses, n.Inventory.Run, n.Cluster.Run, n.Publisher.Run,
			n.PolicyStatus.Run, n.Webhook.Run, n.Outage.Run, n.Unprotected.Run, n.RemovedNodes.Run, n.Alerting.RunModeResponses)
	}

	n.Health.SetUnready("the daemon is stopping; rules stay active")
	d.notify(systemd.SdNotifyStopping)
	n.History.Stopping()
	n.Dataplane.Stop()
	n.AddToLedger()
	n.Cluster.Stop()
	n.Shadows.Flush()
	stopBackground()
	background.Wait()
	d.log.Info("stopped", "node", d.cfg.Node, "err", err)
	return err
}

// takeOver adopts the workloads of the previous daemon and those that started while none was running.
func (d *Daemon) takeOver(ctx context.Context, watchdog *watchdog) error {
	n := d.node
	if err := n.Dataplane.Restore(); err != nil {
		return err
	}
	if err := n.Attach.RestoreUnidentified(); err != nil {
		return err
	}
	n.Desired.MigrateModes()
	n.Observer.RenameServices()
	n.Observer.LockBaselines()
	n.Dataplane.Start(ctx)
	n.Attach.AdoptCNIJournals(ctx)
	n.Dataplane.TakeOverNode()
	if err := ctx.Err(); err != nil {
		return err
	}
	n.Observer.ReviewNow() // edges that were held before this start raise no new alert
	n.Cluster.AnnounceWorkloads()
	n.Outage.Returned(watchdog.takeFreeze())
	return nil
}

// reportRecovery raises an alert for a damaged store, and warnings that stay until the next start.
func (d *Daemon) reportRecovery(r store.Recovery) {
	if r.Lost {
		d.node.Outage.StateLost()
		d.node.Health.Warn("lost", "policies and modes were lost with the store: "+
			"existing workloads keep their current rules and receive no changes; "+
			"apply policies and modes again, then restart bulkheadd")
	}
	if r.Damage == "" {
		return
	}
	d.node.Health.Warn("damage", r.Damage)
	now := time.Now()
	d.node.Alerts.Send(alert.Alert{
		Kind:     alert.State,
		Severity: alert.Critical,
		Verdict:  policy.Alert,
		Time:     now,
		First:    now,
		Last:     now,
		Count:    1,
		Node:     d.cfg.Node,
		Client:   alert.Party{Service: "node"},
		Reason:   r.Damage,
		Advice:   "unless this follows a rollback, check that disk; compare bulkhead policy get and bulkhead mode with what you applied",
		Details:  &alert.Details{Advice: []advice.Advice{advice.Inspecting("bulkhead policy get"), advice.Inspecting("bulkhead mode")}},
	})
}

func (d *Daemon) notify(state string) {
	if _, err := systemd.SdNotify(false, state); err != nil {
		d.log.Warn("cannot notify the init system", "err", err)
	}
}
