package query

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet/engines"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// enginesWait limits the wait for the engines of other nodes, because the emergency switch must answer promptly.
const enginesWait = 2 * time.Second

// localEngines lists the other engines on this node. Outside Kubernetes there are none.
func (q *Service) localEngines(context.Context, struct{}) ([]api.OtherEngine, error) {
	if q.Config.Kubernetes == nil {
		return nil, nil
	}
	list, err := engines.Find()
	if err != nil {
		q.Log.Debug("other policy engines may be missing", "err", err)
	}
	for i := range list {
		list[i].Policies = len(networkPolicies(q.Desired.Snapshot()))
	}
	return list, nil
}

// networkPolicies returns the policies that other engines read too.
func networkPolicies(s *state.State) map[policy.Key]bool {
	out := map[policy.Key]bool{}
	for ref, p := range s.Policies.ByRef {
		if ref.Kind == policy.KindNetworkPolicy && p.From == state.SourceKubernetes {
			out[ref.Key] = true
		}
	}
	return out
}

// enginesOn returns the distinct engines of the selected nodes that answer, by name.
func (q *Service) enginesOn(ctx context.Context, selected func(node string) bool) []api.OtherEngine {
	ctx, cancel := context.WithTimeout(ctx, enginesWait)
	defer cancel()
	byName := map[string]api.OtherEngine{}
	q.calls.engines.GatherSome(ctx, selected, struct{}{}, func(_ string, list []api.OtherEngine) {
		for _, e := range list {
			byName[e.Name] = e
		}
	})
	return slices.SortedFunc(maps.Values(byName), func(a, b api.OtherEngine) int { return strings.Compare(a.Name, b.Name) })
}

// switchWarnings returns a warning for each engine that can still deny traffic if a request turns the emergency switch on.
func (q *Service) switchWarnings(ctx context.Context, r api.ApplyRequest) (out []string) {
	if !desired.IsSwitch(r) || len(networkPolicies(q.Desired.Snapshot())) == 0 {
		return nil
	}
	for _, e := range q.enginesOn(ctx, func(string) bool { return true }) {
		out = append(out, fmt.Sprintf("traffic may still be blocked: %s; %s", apirow.OtherEngineText(e), apirow.OtherEngineRemedy(e)))
	}
	return out
}

// explainOtherEngines reports the engines that deny a connection which Bulkhead lets pass.
func (q *Service) explainOtherEngines(ctx context.Context, x *api.Explanation, s *state.State, c policy.Connection) {
	if x.Verdict == policy.Deny.String() {
		return
	}
	denying, nodes := deniedByNetworkPolicies(s, c)
	if len(denying) == 0 {
		return
	}
	x.OtherEngines = q.enginesOn(ctx, func(node string) bool { return nodes[node] })
	for _, e := range x.OtherEngines {
		x.Notes = append(x.Notes, fmt.Sprintf("%s; this connection is denied by NetworkPolicy %s; %s",
			apirow.OtherEngineText(e), apirow.FirstNames(denying), apirow.OtherEngineRemedy(e)))
	}
}

// deniedByNetworkPolicies evaluates a connection as Kubernetes defines it: only by NetworkPolicies, and without the
// built-in rule for DNS. It returns the policies that isolate the denying ends, and the nodes of those ends.
func deniedByNetworkPolicies(s *state.State, c policy.Connection) (denying []string, nodes map[string]bool) {
	ends := map[policy.Direction][]*identity.Workload{
		policy.Egress:  endsOf(s.View, c.Client),
		policy.Ingress: endsOf(s.View, c.Server),
	}
	for _, b := range c.Destination(s.View).Backends {
		ends[policy.Ingress] = append(ends[policy.Ingress], b.Workload)
	}
	set, err := policy.NewSet(selectingNetworkPolicies(s, ends)...)
	if err != nil { // cannot happen, because active policies are valid
		return nil, nil
	}
	view := *s.View
	view.NoDNS = true
	view.NoNode = false
	decision := set.Evaluate(&view, c)
	nodes = map[string]bool{}
	for dir, workloads := range ends {
		if side := decision.Side(dir); side.Verdict != policy.Allow {
			denying = ordered.Union(denying, side.Policies)
			for _, w := range workloads {
				nodes[state.NodeOf(s.View, w)] = true
			}
		}
	}
	return denying, nodes
}

// selectingNetworkPolicies returns each NetworkPolicy of the API server that selects one of the ends in its direction.
func selectingNetworkPolicies(s *state.State, ends map[policy.Direction][]*identity.Workload) (out []policy.Policy) {
	remaining := networkPolicies(s)
	for dir, workloads := range ends {
		for _, w := range workloads {
			for _, p := range s.Policies.Set.Selecting(w, dir) {
				if remaining[p.Key()] {
					delete(remaining, p.Key())
					out = append(out, *p)
				}
			}
		}
	}
	return out
}
