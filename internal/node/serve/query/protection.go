package query

import (
	"context"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// endsOf returns the workloads that a peer stands for, which are the backends for a Service address.
func endsOf(view *identity.View, p identity.Peer) (out []*identity.Workload) {
	if p.Workload != nil {
		return []*identity.Workload{p.Workload}
	}
	for _, key := range view.PortsOf(p.Addr) {
		for _, b := range view.Backends(key) {
			out = append(out, b.Workload)
		}
	}
	return out
}

// protectionOf surveys the protection of the nodes that run the given peers.
func (q *Service) protectionOf(ctx context.Context, view *identity.View, peers []identity.Peer) *state.Table {
	var workloads []*identity.Workload
	for _, p := range peers {
		workloads = append(workloads, endsOf(view, p)...)
	}
	return q.protectionOfWorkloads(ctx, view, workloads)
}

// protectionOfWorkloads is like protectionOf for workloads.
func (q *Service) protectionOfWorkloads(ctx context.Context, view *identity.View, workloads []*identity.Workload) *state.Table {
	nodes := map[string]bool{}
	for _, w := range workloads {
		nodes[state.NodeOf(view, w)] = true
	}
	table, _ := q.Protection.Nodes(ctx, func(node string) bool { return nodes[node] })
	return table
}

// explainProtection adds the protection of both ends. The verdict is unconfirmed if one of them is, unless the other
// is known to deny the connection.
func explainProtection(x *api.Explanation, table *state.Table, c policy.Connection) {
	clientDenies := explainEnd(x, &x.Egress, table, c.Client)
	serverDenies := explainEnd(x, &x.Ingress, table, c.Server)
	if clientDenies || serverDenies {
		x.Unconfirmed = false
	}
}

// explainEnd adds the protection of one end to side, and a note to x for each of its workloads whose rules are in doubt.
// It reports whether that end is known to deny the connection.
func explainEnd(x *api.Explanation, side *api.ExplainSide, table *state.Table, peer identity.Peer) (denies bool) {
	for _, w := range endsOf(table.State.View, peer) {
		p := table.Of(w)
		if peer.Workload != nil { // w is the only workload
			side.Protection = p
			side.Mode = table.DesiredMode(w).String()
			denies = p.Status == api.ProtectionEnforced && side.Verdict == policy.Deny.String()
		}
		if !state.InDoubt(p) || !state.Runs(w) || len(x.Notes) >= maxNotes {
			continue
		}
		if p.Status == api.ProtectionUnconfirmed {
			x.Unconfirmed = true
		}
		note := fmt.Sprintf("%s is %s: %s", state.RulesKey(w), p.Status, p.Reason)
		if !slices.Contains(x.Notes, note) {
			x.Notes = append(x.Notes, note)
		}
	}
	return denies
}

// maxNotes limits the notes of an explanation about the backends of a Service.
const maxNotes = 10

// markProtection adds the protection of each service to the graph.
func markProtection(g *api.Graph, table *state.Table, missing []api.MissingNode) {
	services := table.Services()
	quarantined := map[identity.Service]int{}
	for _, w := range table.State.View.Workloads {
		if _, rules := table.ReportOf(w); rules.Quarantined() {
			quarantined[w.Service]++
		}
	}
	for i, n := range g.Nodes {
		if s, err := identity.ParseService(n.Name); err == nil {
			g.Nodes[i].Protection = services[s].Protection
			g.Nodes[i].Quarantined = quarantined[s]
		}
	}
	g.Missing = missing
}

// withoutDaemon returns a warning that names the pods on nodes that are not meant to run a daemon.
func withoutDaemon(view *identity.View) []string {
	nodes := state.NodesWithoutDaemon(view)
	if len(nodes) == 0 {
		return nil
	}
	var pods []string
	for _, w := range view.Workloads {
		if nodes[w.Node] != "" && state.Runs(w) {
			pods = append(pods, state.RulesKey(w)+" on "+w.Node)
		}
	}
	if len(pods) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s no rules, because there is no daemon on Windows, Fargate and virtual nodes, "+
		"or on nodes that the chart excludes: %s; see: bulkhead workloads",
		count.Of(len(pods), "pod has", "pods have"), apirow.FirstNames(pods))}
}

// enforcedNowhere returns a warning that names the policies of the Kubernetes API that select only pods in mode
// learn, and so have no effect. Mode alert is a step of every rollout, and the emergency switch has its own warning.
func enforcedNowhere(s *state.State) []string {
	if s.Emergency() {
		return nil
	}
	inUse := map[policy.Key]bool{} // has every policy that selects a pod
	for _, w := range s.View.Workloads {
		for _, dir := range []policy.Direction{policy.Ingress, policy.Egress} {
			for _, p := range s.Policies.Set.About(w, dir) {
				inUse[p.Key()] = inUse[p.Key()] || s.ModeOf(identity.Peer{Kind: identity.Pod, Workload: w}) != policy.Learn
			}
		}
	}
	var names []string
	for key, anywhere := range inUse {
		if !anywhere && s.Policies.ByRef[state.PolicyRef{Key: key}].From == state.SourceKubernetes {
			names = append(names, key.String())
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return []string{fmt.Sprintf("%s enforced nowhere, because none of the selected pods is in mode enforce: %s; see: bulkhead mode",
		count.Of(len(names), "policy is", "policies are"), apirow.FirstNames(names))}
}
