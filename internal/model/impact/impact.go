// Package impact evaluates learned edges against policies and modes. [Of] is the preview of a change for the daemon's
// API, the admission webhook, the users who only see ServiceGraphs, and recordings in files; [Graph] is the service
// graph. The package does no I/O.
//
// A preview lists its consequences as values, and [Judge] alone decides which of them hold a change back.
//
// A preview works on a snapshot and takes no lock that a change needs.
package impact

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// Evidence describes the observed and the expected traffic. Only View and Edges are required.
type Evidence struct {
	View        *identity.View
	Edges       []flow.Edge // the edges that had traffic
	Refused     []flow.Edge // the edges that a user has denied, with or without traffic
	Planned     []flow.Edge // the edges that a user has allowed, and that have had no traffic
	Unseen      []declared.Dependency
	NotReady    map[identity.Service]string // why a service has not been observed enough
	Gaps        []string                    // why edges of any service may be missing
	Absences    state.Absences              // the missing nodes that concern only some services
	Unread      []string                    // why Unseen may be incomplete
	Quarantines state.Quarantines           // the quarantines of all nodes; if nil, those of the plan's state apply

	// LookedUp has the outside names that each service has looked up, sorted.
	LookedUp map[string][]string

	// PoliciesUnknown means that the policies before the change are not known. An edge then counts as allowed by them
	// if it has ever passed.
	PoliciesUnknown bool

	// EndsQuarantine means that the change also ends a quarantine. No quarantine then hides a call that it breaks.
	EndsQuarantine bool

	// HidesNodes omits the risks that name nodes, for a reader who may not be allowed to see those.
	HidesNodes bool

	// Resolve replaces [resolve.SeenEdge] if View alone does not identify the ends of the edges.
	Resolve func(*flow.Edge) simulate.Edge
	// World replaces [state.State.World] if the state has only some of the policies.
	World func(*state.State) simulate.World
	// Frames returns the recorded frames with a foreign source that pass in one state and are dropped in the other.
	Frames func(before, after *state.State) []api.PreviewRow
}

// Of previews a finished plan. If the plan changes nothing outside namespace, the preview reports only on that
// namespace. Otherwise it covers everything, so that no broken connection is hidden.
func Of(p *change.Plan, ev *Evidence, namespace string) api.Preview {
	preview, _ := WithReport(p, ev, namespace)
	return preview
}

// WithReport is like [Of], and also returns the report on the edges from which the preview was made.
func WithReport(p *change.Plan, ev *Evidence, namespace string) (api.Preview, simulate.Report) {
	c := comparison{Plan: p, Evidence: *ev}
	if c.Resolve == nil {
		c.Resolve = func(e *flow.Edge) simulate.Edge { return resolve.SeenEdge(ev.View, e) }
	}
	if c.HidesNodes {
		c.Unread = nil
	}
	c.briefWorld = c.World
	if c.World == nil {
		c.World, c.briefWorld = (*state.State).World, (*state.State).BriefWorld
	}
	if namespace != "" && p.Within(namespace) {
		c.limitTo(namespace)
	}
	// The token must be the same on every node and for every namespace. It is therefore computed without quarantines, and
	// before the frames of other namespaces are removed.
	base := p.Base()
	out, frames := c.compare(base.WithoutQuarantines())
	token := p.Token(edgeNames(slices.Concat(out.Breaks, frames)))
	actual := *base // unlike the token, the preview includes the quarantines
	if ev.Quarantines != nil {
		actual.Quarantines = ev.Quarantines
	}
	if ev.EndsQuarantine {
		actual.Quarantines, actual.Ordered = nil, nil
	}
	if actual.HasQuarantines() || len(actual.Unidentified) > 0 {
		out, frames = c.compare(&actual)
	}
	out.Token = token
	out.Breaks = append(out.Breaks, slices.DeleteFunc(frames, c.isForeign)...)

	out.Created = p.Result.Created
	out.Changed = p.Result.Changed
	out.Removed = p.Result.Removed
	for _, x := range p.Diff {
		if x.Shadow && x.After == nil {
			out.RemovedShadows = append(out.RemovedShadows, x.String())
		}
	}
	out.Modes, out.DisplayModes = p.Result.Modes, p.Result.DisplayModes
	out.ModeServices = servicesWithNewMode(p)
	out.Incomplete = ev.Gaps
	lookups := c.brokenLookups()
	plans, planRisks := c.brokenPlans()
	if CanDeny(p) {
		out.Risks = c.risks(lookups, planRisks)
		out.Enforced = anyService(p, c.namespace, func(s identity.Service) bool { return p.Modes.Of(s) == policy.Enforce })
	}

	overridden, keptOpen := c.overriddenDenials()
	out.Consequences = slices.Concat(ofCalls(&out), lookups, plans, overridden, OfServices(p, c.namespace))
	c.addAbsences(&out)
	for _, x := range OfKind(out.Consequences, api.ConsequenceEnforces) {
		out.NewlyEnforced = append(out.NewlyEnforced, x.Service)
	}
	out.Warnings, out.Opened = OpeningWarnings(out.Consequences, base.View)
	out.Warnings = slices.Concat(out.Warnings, p.Result.Warnings, keptOpen, c.stillPassing(), c.notReady())
	return out, c.report
}

// comparison is one call of [Of].
type comparison struct {
	*change.Plan
	Evidence
	namespace string // empty: all
	before    *state.State
	now, next simulate.World
	report    simulate.Report // of the last call of compare

	briefWorld func(*state.State) simulate.World // like World, but it may omit explanations
}

// compare evaluates the plan on top of a state.
func (c *comparison) compare(base *state.State) (edges api.Preview, frames []api.PreviewRow) {
	c.before = base.At(c.View)
	after := c.before.With(c.After, c.Modes)
	c.now = c.World(c.before)
	c.next = c.World(after)
	if c.Frames != nil {
		frames = c.Frames(c.before, after)
	}
	return c.compareEdges(after), frames
}

// limitTo removes the evidence that does not concern a namespace.
func (c *comparison) limitTo(namespace string) {
	c.namespace = namespace
	c.Unseen = slices.DeleteFunc(slices.Clone(c.Unseen), func(d declared.Dependency) bool { return isOutside(d.Key, namespace) })
	c.Edges, c.Planned, c.Refused = c.within(c.Edges), c.within(c.Planned), c.within(c.Refused)
}

// within returns the edges that concern the namespace of the preview. Edges are large, so it copies only those.
func (c *comparison) within(all []flow.Edge) []flow.Edge {
	var related []int
	for i := range all {
		if e := &all[i]; !isOutside(e.Key, c.namespace) || c.resolvesInto(c.namespace, e) {
			related = append(related, i)
		}
	}
	if len(related) == len(all) {
		return all
	}

	out := make([]flow.Edge, len(related))
	for to, from := range related {
		out[to] = all[from]
	}
	return out
}

// isOutside reports whether neither end of an edge is a service of a namespace.
func isOutside(k flow.Key, namespace string) bool {
	return k.Client.Service.Namespace != namespace && k.Server.Service.Namespace != namespace
}

// resolvesInto reports whether an address or a Service in an edge stands for a workload of a namespace.
func (c *comparison) resolvesInto(namespace string, e *flow.Edge) bool {
	if e.Client.Kind == identity.Pod && e.Server.Kind == identity.Pod && len(e.VIPs.Items) == 0 {
		return false // the edge has neither
	}
	inside := func(p identity.Peer) bool { return p.Workload != nil && p.Workload.Namespace == namespace }
	seen := c.Resolve(e)
	return slices.ContainsFunc(seen.Clients, inside) || slices.ContainsFunc(seen.Servers, inside)
}

// isForeign reports whether both ends of a row are outside the namespace that the preview is limited to.
func (c *comparison) isForeign(r api.PreviewRow) bool {
	return c.namespace != "" && !strings.HasPrefix(r.Client, c.namespace+"/") && !strings.HasPrefix(r.Server, c.namespace+"/")
}

// edgeNames returns the effects that a token covers. Edges that would open are left out: under an attack there are new
// ones all the time, and a rollback must be possible then.
func edgeNames(breaks []api.PreviewRow) (out []string) {
	for i := range breaks {
		out = append(out, apirow.NameOfRow(&breaks[i].Edge))
	}
	slices.Sort(out)
	return out
}
