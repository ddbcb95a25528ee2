package query

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

// frontsOf returns the Kubernetes Services of which some orders cover only a part. calls are the edges to their services.
func (q *Service) frontsOf(s *state.State, orders []state.QuarantineOrder, calls []flow.Edge) (out []api.QuarantinedFront) {
	for i := range s.View.Services {
		ks := &s.View.Services[i]
		if !slices.ContainsFunc(orders, func(o state.QuarantineOrder) bool { return o.Namespace == ks.Namespace }) {
			continue
		}
		backends := slices.DeleteFunc(slices.Clone(s.View.Behind(ks.Namespace, ks.Name)), func(w *identity.Workload) bool { return len(w.Addrs) == 0 })
		if front, concerned := state.FrontOf(ks, backends, orders, s.Ordered); concerned {
			front.Problem = cmp.Or(front.Problem, q.whyNotFiltered(backends, calls))
			out = append(out, front)
		}
	}
	return out
}

// whyNotFiltered returns why the node filter cannot lead every client to another one of some backends, or "".
func (q *Service) whyNotFiltered(backends []*identity.Workload, calls []flow.Edge) string {
	if slices.ContainsFunc(backends, func(w *identity.Workload) bool { return w.BypassesNode }) {
		return "the network chooses the pod before the node sees the packet"
	}
	if len(q.Host.ProxyAddrs()) > 0 {
		return "IPVS does not choose another pod"
	}
	for _, e := range calls {
		isBackend := func(w *identity.Workload) bool { return w.Service == e.Server.Service }
		if len(e.VIPs.Items) == 0 && e.Client.Service != e.Server.Service && slices.ContainsFunc(backends, isBackend) {
			return e.Client.String() + " was not seen to use the Service's address"
		}
	}
	return ""
}

// awaitPeers waits until the workloads of all nodes refuse exactly the peers that are in quarantine. It returns warnings
// about the nodes that do not confirm that. ofService means that the request also covers future replicas.
func (q *Service) awaitPeers(ctx context.Context, result *api.QuarantineResult, ofService bool) (warnings []string) {
	deadline := time.Now().Add(quarantineWait)
	reports := q.Protection.Reports(ctx, func(string) bool { return true })
	nodesWith := func(has func(state.Report) bool) []string {
		return slices.DeleteFunc(slices.Sorted(maps.Keys(reports)), func(node string) bool { return !has(reports[node]) })
	}
	isBehind := func(r state.Report) bool { return r.Refuses && r.Refused != q.Desired.Snapshot().Ordered.Sum() }
	for pause := quarantinePoll; ; pause = min(2*pause, time.Second) {
		behind := nodesWith(isBehind)
		if len(behind) == 0 || time.Now().After(deadline) || !routine.Sleep(ctx, pause) {
			break
		}
		maps.Copy(reports, q.Protection.Reports(ctx, func(node string) bool { return slices.Contains(behind, node) }))
	}

	warn := func(text string, has func(state.Report) bool) {
		if nodes := nodesWith(has); len(nodes) > 0 {
			warnings = append(warnings, text+": "+apirow.FirstNames(nodes))
		}
	}
	if result.Lifted {
		warn("its peers may still refuse it on nodes that do not confirm the change", func(r state.Report) bool { return r.Missing != "" || isBehind(r) })
		return warnings
	}
	if ofService {
		warn("new replicas may not be cut off on nodes that do not answer or run an earlier release", func(r state.Report) bool { return !r.Orders })
	}
	warn("its peers may not refuse it yet on nodes that do not confirm the change", isBehind)

	if nodes := nodesWith(func(r state.Report) bool { return !r.Refuses }); len(nodes) > 0 {
		for i := range result.Fronts {
			f := &result.Fronts[i]
			f.Problem = cmp.Or(f.Problem, "some nodes do not answer or run an earlier release: "+apirow.FirstNames(nodes))
		}
	}
	return warnings
}
