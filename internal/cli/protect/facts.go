package protect

import (
	"context"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/servicename"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// facts is a snapshot of the API's responses.
type facts struct {
	modes    []api.ServiceMode
	policies []activePolicy
	trials   []api.Policy // the policies of trials; the field policies omits them
	graph    api.Graph
	// team is set if the user has access only to a namespace, and not to the daemons. Such a user cannot set modes, and
	// the following fields are empty.
	team      bool
	learning  map[string]api.ServiceLearning
	review    api.Review
	alerts    []alert.Alert // about denials
	workloads []api.Workload
	emergency bool
	unseen    map[string]unseenServices // by Compose project
}

// activePolicy is a policy or a shadow.
type activePolicy struct {
	api.Policy
	wide    bool   // it selects a whole namespace or project, or is cluster-wide, so it was not written for one service
	project string // the project that it selects as a whole, if any
}

func load(ctx context.Context, c *api.Client) (*facts, error) {
	f := &facts{learning: map[string]api.ServiceLearning{}}
	err := f.loadPolicies(ctx, c)
	if err != nil {
		return nil, err
	}
	if f.graph, err = c.Graph(ctx); err != nil {
		return nil, err
	}
	learning, err := c.Learning(ctx)
	if api.HasCode(err, api.Denied) {
		f.team = true
		return f, nil
	}
	if err != nil {
		return nil, err
	}
	for _, s := range learning.Services {
		f.learning[s.Service] = s
	}
	if f.review, err = c.Review(ctx); err != nil {
		return nil, err
	}
	if err := f.loadAlerts(ctx, c); err != nil {
		return nil, err
	}
	if f.workloads, err = c.Workloads(ctx); err != nil {
		return nil, err
	}
	f.unseen = f.findUnseen()
	status, err := c.Status(ctx)
	f.emergency = status.Emergency != nil
	return f, err
}

func (f *facts) loadPolicies(ctx context.Context, c *api.Client) (err error) {
	if f.modes, err = c.Modes(ctx); err != nil {
		return err
	}
	policies, err := c.Policies(ctx)
	for _, p := range policies {
		if p.Trial != "" {
			f.trials = append(f.trials, p)
		} else {
			f.policies = append(f.policies, activePolicyOf(p))
		}
	}
	return err
}

func activePolicyOf(p api.Policy) activePolicy {
	out := activePolicy{Policy: p, wide: p.Namespace == ""}
	parsed := parseOne(p.YAML)
	if out.wide || parsed == nil || len(parsed.Spec.PodSelector.MatchExpressions) > 0 {
		return out
	}
	labels := parsed.Spec.PodSelector.MatchLabels
	if len(labels) == 1 {
		out.project = servicename.Project(labels)
	}
	out.wide = len(labels) == 0 || out.project != ""
	return out
}

func (p activePolicy) shadow() bool { return p.Mode == "shadow" }

func (p activePolicy) key() policy.Key {
	return policy.Key{Kind: p.Kind, Namespace: p.Namespace, Name: strings.TrimSuffix(p.Name, ".shadow")}
}

// selecting returns the policies that select a service and satisfy a condition.
func (f *facts) selecting(service string, wanted func(activePolicy) bool) (out []activePolicy) {
	for _, p := range f.policies {
		if wanted(p) && slices.Contains(p.Selects, service) {
			out = append(out, p)
		}
	}
	return out
}

// own returns the active policies that were written for a service.
func (f *facts) own(service string) []activePolicy {
	return f.selecting(service, func(p activePolicy) bool { return !p.wide && !p.shadow() })
}

func (f *facts) hostNetwork(service string) bool {
	return slices.ContainsFunc(f.graph.Nodes, func(n api.GraphNode) bool { return n.Name == service && n.HostNetwork }) ||
		slices.ContainsFunc(f.workloads, func(w api.Workload) bool { return w.Service == service && w.HostNetwork })
}

// undecided returns the edges that await a review decision.
func (f *facts) undecided() (out []api.HeldEdge) {
	for _, e := range slices.Concat(f.review.Held, f.review.Alerted) {
		if e.Decided == nil {
			out = append(out, byName(e))
		}
	}
	for _, d := range f.review.Unseen {
		if d.Client != "" && d.Server != "" {
			edge := api.Edge{Client: d.Client, Server: d.Server, Protocol: d.Protocol, Port: d.Port}
			out = append(out, api.HeldEdge{Edge: edge, State: "unseen", Reason: d.Reason})
		}
	}
	return out
}

func touches(e api.Edge, service string) bool { return e.Client == service || e.Server == service }

func sameEdge(a, b api.Edge) bool {
	return a.Client == b.Client && a.Server == b.Server && a.Protocol == b.Protocol && a.Port == b.Port
}

func split(service string) (namespace, name string) {
	namespace, name, _ = strings.Cut(service, "/")
	return namespace, name
}
