package query

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// settleWait limits how long the list waits for the rules of a quarantine that is ending.
const settleWait = 2 * time.Second

// Quarantines lists the quarantines of users and of all nodes' responses, with the state of their workloads.
func (q *Service) Quarantines(ctx context.Context) (api.Quarantines, error) {
	table, missing := q.settledProtection(ctx)
	s := table.State
	out := api.Quarantines{Quarantines: []api.Quarantine{}, Missing: missing}
	row := func(w *identity.Workload) api.QuarantinedWorkload {
		return quarantinedRow(s.View, w, table.Of(w).Reason) // an enforced workload has no reason
	}

	for _, o := range s.Ordered.List() {
		item := o.Row()
		for _, w := range covered(s.View, []state.QuarantineOrder{o}) {
			if w.HostNetwork || table.Counts(w) {
				item.Workloads = append(item.Workloads, row(w))
			}
		}
		out.Quarantines = append(out.Quarantines, item)
	}
	for _, w := range s.View.Workloads {
		if _, rules := table.ReportOf(w); rules.Quarantined() && !s.Ordered.Covers(w) {
			item := api.Quarantine{
				Kind: api.QuarantineOfWorkload, Name: state.RulesKey(w), Source: state.QuarantineByResponse,
				Workloads: []api.QuarantinedWorkload{row(w)},
			}
			if !rules.NoResponse {
				item.Reason = rules.Quarantine
			}
			out.Quarantines = append(out.Quarantines, item)
		}
	}
	return out, nil
}

// settledProtection returns the protection of all workloads, once none has the rules of a quarantine that neither an order
// nor a response asks for. A workload that stays cut off for longer must be listed.
func (q *Service) settledProtection(ctx context.Context) (*state.Table, []api.MissingNode) {
	deadline := time.Now().Add(settleWait)
	for pause := quarantinePoll; ; pause *= 2 {
		table, missing := q.Protection.All(ctx)
		isEnding := func(w *identity.Workload) bool {
			_, rules := table.ReportOf(w)
			return rules.Quarantined() && rules.NoResponse && !table.State.Ordered.Covers(w)
		}
		if !slices.ContainsFunc(table.State.View.Workloads, isEnding) || time.Now().After(deadline) || !routine.Sleep(ctx, pause) {
			return table, missing
		}
	}
}

func quarantinedRow(view *identity.View, w *identity.Workload, problem string) api.QuarantinedWorkload {
	return api.QuarantinedWorkload{Name: state.RulesKey(w), Service: w.Service.String(), Node: state.NodeOf(view, w), Problem: problem}
}

// covered returns the running workloads that some orders are about, including those in the network of their node.
func covered(view *identity.View, orders []state.QuarantineOrder) (out []*identity.Workload) {
	seen := map[*identity.Workload]bool{}
	for _, o := range orders {
		for _, w := range view.In(o.Namespace) {
			if o.Covers(w) && (state.Runs(w) || w.HostNetwork) && !seen[w] {
				seen[w] = true
				out = append(out, w)
			}
		}
	}
	slices.SortFunc(out, func(a, b *identity.Workload) int { return strings.Compare(state.RulesKey(a), state.RulesKey(b)) })
	return out
}

// orderLines describes the quarantines that users have set for one service, or for all with the zero value.
func (q *Service) orderLines(service identity.Service) (out []string) {
	s := q.Desired.Snapshot()
	all := service == identity.Service{}
	ofService := func(w *identity.Workload) bool { return w.Service == service }

	for _, o := range s.Ordered.List() {
		if !all && o.Namespace != service.Namespace {
			continue
		}
		workloads := covered(s.View, []state.QuarantineOrder{o})
		isService := o.Kind == api.QuarantineOfService && o.Name == service.Name
		if !all && !isService && !slices.ContainsFunc(workloads, ofService) {
			continue
		}

		line := o.Shown(s.View) + " " + o.Predicate()
		if o.Alert == "" {
			line += "; " + command.Release(o.Shown(s.View)).String() + " ends that"
		}
		out = append(out, line)
		for _, w := range workloads {
			out = append(out, q.faultLines(s.View, w)...)
		}
	}
	return out
}

// responseLines is like orderLines for the quarantines of this node's responses.
func (q *Service) responseLines(service identity.Service) (out []string) {
	s := q.Desired.Snapshot()
	for id, set := range s.Quarantines {
		if w := s.View.Workload(id); w != nil && (service == identity.Service{} || w.Service == service) {
			out = append(out, state.WorkloadTarget(w).Sentence(s.View, set))
			out = append(out, q.faultLines(s.View, w)...)
		}
	}
	slices.Sort(out)
	return out
}

// faultLines returns a line if the rules of a local workload cannot cut it off.
func (q *Service) faultLines(view *identity.View, w *identity.Workload) []string {
	if rules, _ := q.Dataplane.Confirmed(w.ID); rules.Problem != "" {
		return []string{state.WorkloadTarget(w).Shown(view) + " is not cut off completely: " + rules.Problem}
	}
	return nil
}
