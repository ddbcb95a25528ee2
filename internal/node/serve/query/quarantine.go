package query

import (
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/sign"
)

// Quarantine sets or lifts quarantines, and waits until the nodes of their workloads confirm that.
func (q *Service) Quarantine(ctx context.Context, r api.QuarantineRequest) (out api.QuarantineResult, err error) {
	view := q.Index.View()
	orders, cause, err := q.quarantineOrders(view, r)
	if err != nil {
		return out, err
	}
	workloads := covered(view, orders)
	out = q.previewQuarantine(view, orders, workloads)
	if out.Lifted {
		out.NotFound = q.needlessLifts(ctx, view, orders)
	}
	if r.DryRun {
		return out, nil
	}

	if !r.Stored {
		var signed []byte
		writes := orders
		if r.Signed != "" {
			signed = []byte(r.Signed)
		} else if out.Lifted {
			writes = q.withIncludedLifts(orders, workloads, out.Ended)
		}
		if out.Warnings, err = q.Desired.OrderQuarantines(ctx, writes, signed); err != nil {
			return out, err
		}
	}

	out.Workloads = q.awaitQuarantine(ctx, orders, cause)
	out.Warnings = append(out.Warnings, q.awaitPeers(ctx, &out, len(r.Services) > 0)...)
	if cause != nil && !out.Lifted {
		for _, w := range out.Workloads {
			q.Alerting.NoteQuarantine(cause, q.describeQuarantined(w))
		}
	}
	return out, nil
}

// MarkAlert is like [alerting.Manager.MarkAlert], but first sets the quarantine that the mark asks for.
func (q *Service) MarkAlert(ctx context.Context, m api.AlertMark) (api.AlertMarked, error) {
	if m.Quarantine == "" || m.Preview {
		return q.Alerting.MarkAlert(ctx, m)
	}
	if d, err := time.ParseDuration(m.Quarantine); err != nil || d <= 0 || d > config.MaxResponse {
		return api.AlertMarked{}, api.Errorf(api.BadRequest, "quarantine for %q: want a positive duration of at most 24h", m.Quarantine)
	}
	result, err := q.Quarantine(ctx, api.QuarantineRequest{Alert: m.ID, For: m.Quarantine})
	if err != nil {
		return api.AlertMarked{}, err
	}
	for _, w := range result.Workloads {
		if w.Problem != "" {
			return api.AlertMarked{}, api.Errorf(api.Conflict, "%s; see: %s", q.describeQuarantined(w), command.Quarantines())
		}
	}
	return q.Alerting.MarkAlert(ctx, m)
}

func (q *Service) describeQuarantined(w api.QuarantinedWorkload) string {
	name := directory.WordsOf(q.Index.View()).Choose(w.Name, path.Base(w.Name))
	if w.Problem != "" {
		return fmt.Sprintf("the quarantine of %s is set, but incomplete: %s", name, w.Problem)
	}
	return name + " is in quarantine"
}

// quarantineOrders returns the orders of a request, of which all or none are lifts, and its alert if it has one.
func (q *Service) quarantineOrders(view *identity.View, r api.QuarantineRequest) (orders []state.QuarantineOrder, cause *alert.Alert, err error) {
	named := len(r.Services)+len(r.Workloads) > 0
	switch {
	case r.Signed != "" && (named || r.Alert != "" || r.For != "" || r.Lift), r.Alert != "" && named:
		return nil, nil, api.Errorf(api.BadRequest, "quarantine: want only one of names, an alert and a signed document")
	case r.Signed != "":
		o, err := signedQuarantine(r.Signed, q.Now())
		o.Service = serviceOf(view, o)
		return []state.QuarantineOrder{o}, nil, err
	case r.Alert != "":
		if r.Workloads, cause, err = q.workloadsOfAlert(view, r.Alert, r.Lift); err != nil {
			return nil, nil, err
		}
	}

	orders, err = state.QuarantineOrdersOf(r, q.Now())
	for i := 0; i < len(orders) && err == nil && !r.Lift; i++ {
		orders[i].Service = serviceOf(view, orders[i])
		err = q.checkTarget(view, orders[i])
	}
	return orders, cause, err
}

// serviceOf returns the service of an order for a single workload, or "".
func serviceOf(view *identity.View, o state.QuarantineOrder) string {
	if w := view.Find(o.Namespace, o.Name); o.Service == "" && w != nil && o.Kind == api.QuarantineOfWorkload {
		return w.Service.String()
	}
	return o.Service
}

// endedWorkloads returns the quarantined workloads of some services that no longer run.
func endedWorkloads(s *state.State, services map[identity.Service]bool) (names []string) {
	for _, o := range s.Ordered.List() {
		service, _ := identity.ParseService(serviceOf(s.View, o)) // after an error, no service has that name
		if services[service] && len(covered(s.View, []state.QuarantineOrder{o})) == 0 {
			names = append(names, o.String())
		}
	}
	return ordered.Union(names)
}

func signedQuarantine(text string, now time.Time) (o state.QuarantineOrder, err error) {
	d, err := sign.Open([]byte(text))
	if err == nil {
		o, err = state.QuarantineOrderOf(d)
	}
	switch {
	case err != nil:
		return o, api.Errorf(api.BadRequest, "signed quarantine: %v", err)
	case !o.Lift && !o.AppliesAt(now):
		return o, api.Errorf(api.BadRequest, "the signed quarantine of %s has expired; sign it again", o.QuarantineTarget)
	}
	o.Since = now
	return o, nil
}

// workloadsOfAlert returns the running workloads of an alert's client. For a lift, it adds those that are in quarantine
// for the alert, which may be forgotten by now.
func (q *Service) workloadsOfAlert(view *identity.View, id string, lift bool) (names []string, cause *alert.Alert, err error) {
	for _, o := range q.Desired.Snapshot().Ordered.List() {
		if lift && o.Alert == id {
			names = append(names, o.String())
		}
	}
	list, err := q.Alerting.ClientAlerts(id)
	if err != nil && len(names) > 0 {
		return names, nil, nil
	} else if err != nil {
		return nil, nil, err
	}

	for _, a := range list {
		names = append(names, runningClients(view, &a)...)
	}
	if len(names) == 0 {
		return nil, nil, api.Errorf(api.BadRequest, "alert %s: its client, %s, has no running workload that took part; "+
			"name a workload or a service instead", id, list[0].Client.Service)
	}
	return ordered.Union(names), &list[0], nil
}

// runningClients returns the workloads that have taken part in an alert as its client, and still run.
func runningClients(view *identity.View, a *alert.Alert) (names []string) {
	for _, name := range append([]string{a.Client.Workload}, a.Details.Workloads...) {
		s, _ := identity.ParseService(name)
		if w := view.Find(s.Namespace, s.Name); w != nil && state.Runs(w) && w.Service.String() == a.Client.Service {
			names = append(names, name)
		}
	}
	return names
}

// checkTarget returns an error if an order would cut nothing off.
func (q *Service) checkTarget(view *identity.View, o state.QuarantineOrder) error {
	workloads := covered(view, []state.QuarantineOrder{o})
	switch {
	case slices.ContainsFunc(workloads, state.Runs):
		return nil
	case len(workloads) > 0:
		return api.Errorf(api.BadRequest, "%s uses the host network, so no rules can cut it off; stop it instead", o.Shown(view))
	case o.Kind == api.QuarantineOfWorkload && view.Find(o.Namespace, o.Name) != nil,
		o.Kind == api.QuarantineOfService && q.Desired.Services()[identity.Service{Namespace: o.Namespace, Name: o.Name}]:
		return nil // it applies at the next start
	}
	return api.Errorf(api.BadRequest, "%s %s: not known; list them with: bulkhead workloads", o.Kind, o.QuarantineTarget)
}

// withIncludedLifts adds the lifts of the other orders for the same targets, and for single workloads among them. The lift
// of an alert leaves the quarantines that were set by name.
func (q *Service) withIncludedLifts(lifts []state.QuarantineOrder, workloads []*identity.Workload, ended []string) []state.QuarantineOrder {
	targets, keys := map[state.QuarantineTarget]bool{}, map[string]bool{}
	for _, o := range lifts {
		targets[o.QuarantineTarget], keys[o.Key()] = true, true
	}
	for _, w := range workloads {
		targets[state.WorkloadTarget(w)] = true
	}

	for _, name := range ended {
		target, _ := state.ParseQuarantineTarget(api.QuarantineOfWorkload, name) // it is the name of an order
		targets[target] = true
	}

	out := slices.Clone(lifts)
	for _, o := range q.Desired.Snapshot().Ordered.List() {
		if targets[o.QuarantineTarget] && !keys[o.Key()] && !o.InNamespace && (lifts[0].Alert == "" || o.Alert != "") {
			out = append(out, state.QuarantineOrder{QuarantineTarget: o.QuarantineTarget, Alert: o.Alert, Lift: true})
		}
	}
	return out
}

// needlessLifts returns the names of the targets that have no quarantine. Every node has the orders, but only the node of a
// workload knows its responses, so a target is omitted if that node does not answer.
func (q *Service) needlessLifts(ctx context.Context, view *identity.View, lifts []state.QuarantineOrder) (names []string) {
	s := q.Desired.Snapshot()
	lifts = slices.DeleteFunc(slices.Clone(lifts), func(l state.QuarantineOrder) bool {
		isCutOff := func(w *identity.Workload) bool { return l.Covers(w) && s.QuarantineOf(w) != nil }
		return slices.ContainsFunc(s.Ordered.List(), l.Includes) || slices.ContainsFunc(view.In(l.Namespace), isCutOff)
	})
	if len(lifts) == 0 {
		return nil
	}

	table := q.protectionOfWorkloads(ctx, view, covered(view, lifts))
	mayBeCutOff := func(w *identity.Workload) bool {
		report, rules := table.ReportOf(w)
		return report.Missing != "" || rules.Quarantined()
	}
	for _, l := range lifts {
		if !slices.ContainsFunc(covered(view, []state.QuarantineOrder{l}), mayBeCutOff) {
			names = append(names, l.String())
		}
	}
	return names
}

// previewQuarantine describes some orders, and the clients that lose their workloads. It asks no other node, because
// the change is urgent.
func (q *Service) previewQuarantine(view *identity.View, orders []state.QuarantineOrder, workloads []*identity.Workload) api.QuarantineResult {
	out := api.QuarantineResult{Lifted: orders[0].Lift, Workloads: []api.QuarantinedWorkload{}}
	services := map[identity.Service]bool{}
	for _, o := range orders {
		out.Quarantines = append(out.Quarantines, o.Row())
		if o.Kind == api.QuarantineOfService {
			services[identity.Service{Namespace: o.Namespace, Name: o.Name}] = true
		}
	}
	s := q.Desired.Snapshot().At(view)
	if out.Lifted {
		out.Ended = endedWorkloads(s, services)
	}
	for _, w := range workloads {
		out.Workloads = append(out.Workloads, quarantinedRow(view, w, ""))
		services[w.Service] = true
	}
	if out.Lifted {
		return out
	}

	for service := range services {
		for _, w := range view.In(service.Namespace) {
			if w.Service == service && state.Runs(w) && !slices.Contains(workloads, w) && s.QuarantineOf(w) == nil {
				out.Spared++
			}
		}
	}
	free := s.WithoutQuarantines() // a repeated request names the same clients
	calls := slices.DeleteFunc(q.Observer.AllEdges().Edges(), func(e flow.Edge) bool {
		return e.Server.Kind != identity.Pod || !services[e.Server.Service] || e.Client.Kind == identity.Node || e.Passed() == 0 || isBlocked(free, &e)
	})
	for _, e := range calls {
		out.Clients = append(out.Clients, e.Client.String())
	}
	out.Clients = ordered.Union(out.Clients)
	out.Fronts = q.frontsOf(s, orders, calls)
	return out
}

// isBlocked reports whether no call of an edge passes now. It is false if an end is not running.
func isBlocked(s *state.State, e *flow.Edge) (blocked bool) {
	for _, client := range resolve.ClientsOf(s.View, e) {
		for _, server := range resolve.ServersOf(s.View, e) {
			if s.Outcome(policy.Connection{Client: client, Server: server, Protocol: e.Protocol, Port: e.Port}) != policy.Deny {
				return false
			}
			blocked = true
		}
	}
	return blocked
}
