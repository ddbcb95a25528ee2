package query

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

const (
	// quarantineWait limits how long a request waits for nodes to confirm it.
	quarantineWait = 8 * time.Second
	// quarantinePoll is the first interval at which they are asked. It doubles up to a second.
	quarantinePoll = 10 * time.Millisecond
)

// awaitQuarantine waits until the workloads of some orders are cut off or released, or cannot be. cause may be nil.
func (q *Service) awaitQuarantine(ctx context.Context, orders []state.QuarantineOrder, cause *alert.Alert) []api.QuarantinedWorkload {
	deadline := time.Now().Add(quarantineWait)
	lift := orders[0].Lift

	requested := false
	for pause := quarantinePoll; ; pause = min(2*pause, time.Second) {
		view := q.Index.View()
		workloads := covered(view, orders)
		table := q.protectionOfWorkloads(ctx, view, workloads)

		// An alert shows the end of its quarantine in a request. A node of v0.8.0 would follow both that and the order.
		showsEnd := cause != nil && !lift && !orders[0].Until.IsZero()
		if showsEnd && !requested && !slices.ContainsFunc(workloads, func(w *identity.Workload) bool { return followsBoth(table, w) }) {
			q.Alerting.RequestQuarantine(cause, orders[0].Until)
			requested = true
		}

		rows := []api.QuarantinedWorkload{}
		pending := slices.ContainsFunc(orders, func(o state.QuarantineOrder) bool { return !hasArrived(table.State, o) })
		for _, w := range workloads {
			if !w.HostNetwork && !table.Counts(w) {
				continue
			}
			problem, persistent := whyNotCutOff(table, w)
			if lift {
				problem, persistent = whyNotReleased(table, w, orders)
			} else if cause != nil && ignoresOrders(table, w) {
				persistent = false
				if !requested {
					q.Alerting.RequestQuarantine(cause, orders[0].Until)
					requested = true
				}
			}
			pending = pending || problem != "" && !persistent
			rows = append(rows, quarantinedRow(view, w, problem))
		}

		if !pending || ctx.Err() != nil || time.Now().After(deadline) {
			return rows
		}
		routine.Sleep(ctx, pause)
	}
}

// hasArrived reports whether a state has an order. That takes a moment for one in a Namespace.
func hasArrived(s *state.State, o state.QuarantineOrder) bool {
	return o.Lift || s.Ordered.Sets()[o.QuarantineTarget] != nil
}

// ignoresOrders reports whether the node of a workload has answered, and runs an earlier release.
func ignoresOrders(t *state.Table, w *identity.Workload) bool {
	report, _ := t.ReportOf(w)
	return report.Workloads != nil && !report.Orders
}

// followsBoth reports whether the node of a workload may start a second quarantine for the request that records an order.
func followsBoth(t *state.Table, w *identity.Workload) bool {
	report, _ := t.ReportOf(w)
	return !report.SkipsOrdered && !ignoresOrders(t, w)
}

// whyNotCutOff explains why the node of a workload does not confirm its quarantine, or returns "". persistent means that
// waiting is useless.
func whyNotCutOff(t *state.Table, w *identity.Workload) (why string, persistent bool) {
	_, rules := t.ReportOf(w)
	switch p := t.Of(w); {
	case p.Status == api.ProtectionNone:
		return p.Reason, true
	case p.Status == api.ProtectionUnconfirmed:
		return p.Reason, ignoresOrders(t, w) || rules.Quarantined() && rules.Problem != ""
	case !rules.Quarantined():
		return "the daemons have not received its quarantine", false
	}
	return "", true
}

// whyNotReleased is like whyNotCutOff for some lifts.
func whyNotReleased(t *state.Table, w *identity.Workload, lifts []state.QuarantineOrder) (why string, persistent bool) {
	for _, o := range t.State.Ordered.List() {
		if !o.Covers(w) {
			continue
		}
		name := o.Shown(t.State.View)
		if !o.InNamespace {
			return fmt.Sprintf("the quarantine of %s remains; to lift it: %s", name, command.Release(name)), true
		}

		// The caller may have removed the annotation, and the watch has not delivered that yet.
		named := slices.ContainsFunc(lifts, func(l state.QuarantineOrder) bool {
			return l.Alert == "" && (l.QuarantineTarget == o.QuarantineTarget || l.Kind == api.QuarantineOfService)
		})
		return state.RemainsInNamespace(name), !named
	}

	switch report, rules := t.ReportOf(w); {
	case report.Missing != "":
		return t.Of(w).Reason, true
	case rules.Quarantined():
		return fmt.Sprintf("on its node %s, %s", state.NodeOf(t.State.View, w), rules.Quarantine), ignoresOrders(t, w)
	}
	return "", true
}
