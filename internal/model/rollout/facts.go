package rollout

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Facts is a snapshot of the API's responses.
type Facts struct {
	Words Words // see [Facts.UseWordsOf]

	Modes    []api.ServiceMode // without the services that are gone
	Policies []ActivePolicy
	Trials   []api.Policy // the policies of trials; the field policies omits them
	Graph    api.Graph
	// Team is set if the user has access only to a namespace, and not to the daemons. Such a user sets modes only
	// through policies, and has none of the following fields but Review and Emergency.
	Team      bool
	Learning  map[string]api.ServiceLearning
	Review    api.Review
	Workloads []api.Workload
	Emergency bool
	services  *directory.Directory      // those of projects, if any runs
	gone      map[string]bool           // the services that Modes omits
	unseen    map[string]unseenServices // by Compose project

	isSafeRecreation func(*api.Recreation) bool // may be nil

	unprotected []api.Unprotected // on the node that answers
	warnings    []api.Warning     // of that node
	attacks     []alert.Alert     // see [Facts.loadAttacks]
	sweeps      []alert.Alert     // those of attacks that are about sweeps
	outages     []alert.Alert     // about calls that a change has cut off
	dropped     []alert.Alert     // the open alerts about denied calls; see [Facts.loadDropped]
	engines     []api.OtherEngine

	// These index Policies.
	byService map[string][]int
	byKey     map[policy.Key]int // without shadows
	answers   proposal.Answers   // that the active ones record
}

// ActivePolicy is a policy or a shadow.
type ActivePolicy struct {
	api.Policy
	wide    bool           // it selects a whole namespace or project, or is cluster-wide, so it was not written for one service
	project string         // the project that it selects as a whole, if any
	parsed  *policy.Policy // nil if it is unreadable
}

// Source provides the facts. An [api.Client] is one.
type Source interface {
	Modes(context.Context) ([]api.ServiceMode, error)
	Services(ctx context.Context, namespace string) ([]api.Service, error)
	Policies(context.Context) ([]api.Policy, error)
	Graph(context.Context) (api.Graph, error)
	Learning(context.Context) (api.Learning, error)
	Review(context.Context) (api.Review, error)
	Workloads(context.Context) ([]api.Workload, error)
	Status(context.Context) (api.Status, error)
	Alerts(ctx context.Context, kind string, limit int) ([]json.RawMessage, error)
}

// Load reads all facts.
func Load(ctx context.Context, c Source) (*Facts, error) {
	f := &Facts{Learning: map[string]api.ServiceLearning{}}
	err := f.LoadPolicies(ctx, c)
	if err != nil {
		return nil, err
	}
	if f.Graph, err = c.Graph(ctx); err != nil {
		return nil, err
	}
	learning, err := c.Learning(ctx)
	if api.HasCode(err, api.Denied) {
		f.Team = true
		if f.Review, err = c.Review(ctx); err != nil {
			return f, err
		}
		return f, f.loadAttacks(ctx, c)
	}
	if err != nil {
		return nil, err
	}
	for _, s := range learning.Services {
		f.Learning[s.Service] = s
	}
	if f.Review, err = c.Review(ctx); err != nil {
		return nil, err
	}
	if err := f.loadAttacks(ctx, c); err != nil {
		return nil, err
	}
	if err := f.loadDropped(ctx, c); err != nil {
		return nil, err
	}
	if f.Workloads, err = c.Workloads(ctx); err != nil {
		return nil, err
	}
	if err := f.loadProjects(ctx, c); err != nil {
		return nil, err
	}
	status, err := c.Status(ctx)
	f.unprotected = status.Unprotected
	f.warnings = status.WarningDetails
	f.engines = status.OtherEngines
	f.Emergency = f.Emergency || status.Emergency != nil
	return f, err
}

// loadProjects reads the services of projects. Unlike the modes, they include those that ran without leaving a trace.
func (f *Facts) loadProjects(ctx context.Context, c Source) error {
	if !slices.ContainsFunc(f.Workloads, func(w api.Workload) bool { return directory.Project(w.Labels) != "" }) {
		return nil
	}
	rows, err := c.Services(ctx, policy.DefaultNamespace)
	if api.HasCode(err, api.NotFound) { // the modes of an older daemon have all services
		return nil
	}
	f.services = apirow.Directory(rows)
	return err
}

// directory returns at least the services of projects.
func (f *Facts) directory() *directory.Directory {
	if f.services == nil {
		f.services = apirow.DirectoryOfModes(f.Modes)
	}
	return f.services
}

// LoadPolicies reads only the policies and the modes.
func (f *Facts) LoadPolicies(ctx context.Context, c Source) (err error) {
	if f.Modes, err = c.Modes(ctx); err != nil {
		return err
	}
	f.gone = map[string]bool{}
	for _, m := range f.Modes {
		f.gone[m.Service] = m.Life == string(directory.Gone)
	}
	f.Modes = slices.DeleteFunc(f.Modes, func(m api.ServiceMode) bool { return f.gone[m.Service] })
	f.Emergency = slices.ContainsFunc(f.Modes, func(m api.ServiceMode) bool { return m.Source == api.ModeFromSwitch })
	policies, err := c.Policies(ctx)
	for _, p := range policies {
		f.add(p, ParseOne(p.YAML))
	}
	return err
}

// add adds a policy, a shadow or the policy of a trial.
func (f *Facts) add(row api.Policy, parsed *policy.Policy) {
	if row.Trial != "" {
		f.Trials = append(f.Trials, row)
		return
	}
	if f.byKey == nil {
		f.byKey = map[policy.Key]int{}
		f.byService = map[string][]int{}
		f.answers = proposal.Answers{}
	}

	p := ActivePolicy{Policy: row, parsed: parsed, wide: row.Namespace == ""}
	if parsed != nil {
		p.project, p.wide = exposure.SelectsAll(parsed)
	}
	if parsed != nil && !p.Shadow() {
		f.byKey[p.Key()] = len(f.Policies)
		maps.Copy(f.answers, proposal.Recorded(parsed))
	}
	for _, service := range slices.Concat(p.Selects, p.Stopped) {
		f.byService[service] = append(f.byService[service], len(f.Policies))
	}
	f.Policies = append(f.Policies, p)
}

// active returns the readable active policy with a key, or nil.
func (f *Facts) active(key policy.Key) *ActivePolicy {
	if i, found := f.byKey[key]; found {
		return &f.Policies[i]
	}
	return nil
}

// exclusive reports whether the policy was written for exactly one service.
func (p ActivePolicy) exclusive() bool { return !p.wide && len(p.Selects) == 1 && p.parsed != nil }

// Shadow reports whether the policy is only being tried.
func (p ActivePolicy) Shadow() bool { return p.Mode == "shadow" }

// Key returns the key that the policy has when it is active.
func (p ActivePolicy) Key() policy.Key {
	return policy.Key{Kind: p.Kind, Namespace: p.Namespace, Name: strings.TrimSuffix(p.Name, ".shadow")}
}

// storedName returns the name by which a request deletes the policy. For a shadow in the Kubernetes API, it differs from
// [ActivePolicy.Key].
func (p ActivePolicy) storedName() api.PolicyName {
	return api.PolicyName{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name}
}

// selecting returns the policies that select a service and satisfy a condition.
func (f *Facts) selecting(service string, wanted func(ActivePolicy) bool) (out []ActivePolicy) {
	for _, i := range f.byService[service] {
		if p := f.Policies[i]; wanted(p) {
			out = append(out, p)
		}
	}
	return out
}

// Own returns the active policies that were written for a service, and isolate it.
func (f *Facts) Own(service string) []ActivePolicy {
	return f.selecting(service, func(p ActivePolicy) bool { return !p.wide && !p.Shadow() && len(p.Types) > 0 })
}

func (f *Facts) hostNetwork(service string) bool {
	return slices.ContainsFunc(f.Graph.Nodes, func(n api.GraphNode) bool { return n.Name == service && n.HostNetwork }) ||
		slices.ContainsFunc(f.Workloads, func(w api.Workload) bool { return w.Service == service && w.HostNetwork })
}

// undecided returns the edges that await a review decision.
func (f *Facts) undecided() (out []api.HeldEdge) {
	if f.Team {
		return nil // a team cannot refuse an edge, so none may block it
	}
	for _, e := range slices.Concat(f.Review.Held, f.Review.Alerted) {
		if e.Decided == nil {
			out = append(out, byName(e))
		}
	}
	for _, d := range f.Review.Unseen {
		if d.Client != "" && d.Server != "" {
			edge := api.Edge{Client: d.Client, Server: d.Server, Protocol: d.Protocol, Port: d.Port}
			out = append(out, api.HeldEdge{Edge: edge, State: "unseen", Reason: d.Reason})
		}
	}
	return out
}

func touches(e api.Edge, service string) bool { return e.Client == service || e.Server == service }

// SameEdge reports whether two edges have the same ends and port.
func SameEdge(a, b api.Edge) bool {
	return a.Client == b.Client && a.Server == b.Server && a.Protocol == b.Protocol && a.Port == b.Port
}

// Split returns the parts of NAMESPACE/NAME.
func Split(service string) (namespace, name string) {
	namespace, name, _ = strings.Cut(service, "/")
	return namespace, name
}

// lacksRules reports whether the policies of a service need the step [Update].
func (f *Facts) lacksRules(service string) bool {
	return f.lacksAccepted(service) || len(f.upstreamRules(service)) > 0
}

// upstreamRules describes the rules that a DNS server lacks for its upstreams. No effect shows them, because they change no
// verdict yet.
func (f *Facts) upstreamRules(service string) (out []api.ProposedRule) {
	for _, c := range f.Review.Upstreams {
		if c.Client == service {
			out = append(out, api.ProposedRule{
				Service: service, Direction: policy.Egress.String(), Basis: api.BasisInferred, Reason: "upstream", Text: reasons.UpstreamText,
				Peer: c.Server, Ports: []string{fmt.Sprint(c.Protocol, "/", c.Port)}, Evidence: []api.Connection{c},
			})
		}
	}
	return out
}

// lacksAccepted reports whether the policies of a service lack a rule for an accepted connection.
func (f *Facts) lacksAccepted(service string) bool {
	return slices.ContainsFunc(f.Review.Held, func(e api.HeldEdge) bool {
		return e.State == StateAccepted && e.Rule == "" && slices.Contains(e.DeniedBy, service)
	})
}

// ParseOne returns the policy in a text, or nil unless it has exactly one.
func ParseOne(text string) *policy.Policy {
	list, err := policy.Parse("policy", []byte(text))
	if err != nil || len(list) != 1 {
		return nil
	}
	return &list[0]
}
