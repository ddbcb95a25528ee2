package kubesync

import (
	"context"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

const (
	readyPoll  = 250 * time.Millisecond
	taintRetry = 5 * time.Second
)

// gatesNode reports whether a rollout or the scheduler depends on the daemon's readiness.
func (k *API) gatesNode() bool {
	return k.cfg.Kubernetes.DaemonSet != "" || k.cfg.Kubernetes.StartupTaint != ""
}

// hasPolicies reports whether pods and policies were read from the API server and applied.
func (k *API) hasPolicies() bool {
	if !k.source.Status().Synced || k.source.Refused(live.Pods) || k.source.Refused(live.NetworkPolicies) {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.policies) == 0 && !k.applying
}

// routineNode lets the daemon become ready once it has the policies. It then watches the node until ctx ends, and removes
// the startup taint whenever the daemon is ready.
func (k *API) routineNode(ctx context.Context) {
	if !k.gatesNode() {
		return
	}
	for !k.hasPolicies() {
		if !routine.Sleep(ctx, readyPoll) {
			return
		}
	}
	k.health.Block("kubernetes", "") // lifts the block of NewAPI
	taint := k.cfg.Kubernetes.StartupTaint
	ready := func() bool { return k.health.WhyUnready() == "" }
	for taint != "" && routine.Sleep(ctx, readyPoll) {
		if !ready() {
			continue
		}
		err := k.source.RemoveTaint(ctx, k.cfg.Node, taint, ready)
		if err != nil && ctx.Err() == nil && k.source.Status().Reached {
			k.health.Warn("startup taint", err.Error())
			k.warnNode("StartupTaintNotRemoved", err.Error())
		}
		routine.Sleep(ctx, taintRetry)
		k.health.Warn("startup taint", "") // clears the warning before the next attempt
	}
}

// ReportUnchained writes an Event that explains why new pods of this node start without rules.
func (k *API) ReportUnchained(problem string) {
	if k != nil {
		k.warnNode("NodeNotProtected", problem)
	}
}

// warnNode uses the node's name as its UID, as the kubelet does and kubectl describe expects.
func (k *API) warnNode(reason, message string) {
	k.recorder.Warn(live.Reference{Kind: live.Nodes, Name: k.cfg.Node, UID: k.cfg.Node}, reason, message)
}

// InstalledAt returns when the daemon's DaemonSet was created, or zero if that is not known.
func (k *API) InstalledAt(ctx context.Context) time.Time {
	if k == nil || k.cfg.Kubernetes.DaemonSet == "" {
		return time.Time{}
	}
	if at := k.installed.Load(); at != nil {
		return *at
	}
	if !k.source.Status().Reached {
		return time.Time{}
	}
	namespace, name, _ := strings.Cut(k.cfg.Kubernetes.DaemonSet, "/")
	at, err := k.source.DaemonSetCreated(ctx, namespace, name)
	if err != nil {
		k.health.Warn("installation time",
			"cannot read the DaemonSet, so pods that started before this daemon may need bulkhead adopt: "+err.Error())
		return time.Time{}
	}
	k.health.Warn("installation time", "")
	k.installed.Store(&at)
	return at
}
