package query

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/lookups"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// nodeLookups is what one node knows about lookups, by service.
type nodeLookups struct {
	Records  map[string]*lookups.Record
	Problems map[string]string
	Aliases  map[string]map[string]string // the targets of allowed names that pass now, each with that name
	Ledger   uint64                       `json:",omitempty"` // the sum of its copy
}

// anyNode stands for all nodes that have ever recorded lookups. It is not the name of a node.
const anyNode = "*"

func (q *Service) localLookups(context.Context, struct{}) (out nodeLookups, _ error) {
	out.Records, out.Problems = q.Dataplane.Lookups()
	out.Aliases = q.Dataplane.Aliases()
	out.Ledger = q.Ledger.Sum()
	return out, nil
}

func (q *Service) gatherLookups(ctx context.Context) (map[string]nodeLookups, []api.MissingNode, error) {
	nodes := map[string]nodeLookups{}
	copies := map[uint64]string{}
	aliases := map[string]map[string]string{}
	coverage, err := q.calls.lookups.Gather(ctx, api.AllNodes, struct{}{}, func(node string, l nodeLookups) {
		nodes[node] = l
		copies[l.Ledger] = node
		for service, targets := range l.Aliases {
			if aliases[service] == nil {
				aliases[service] = map[string]string{}
			}
			maps.Copy(aliases[service], targets)
		}
	})
	q.Ledger.CatchUp(ctx, copies)
	nodes[anyNode] = nodeLookups{Records: q.Dataplane.RetainedLookups(), Aliases: aliases}
	return nodes, coverage.Missing, err
}

// restrictsLookups reports whether any active policy does.
func restrictsLookups(s *state.State) bool {
	return slices.ContainsFunc(s.Policies.Set.Policies(), func(p *policy.Policy) bool { return p.Spec.Lookups != nil })
}

// LookedUp returns the outside names that each service has looked up on any node. It omits known aliases, which pass
// as long as the names that lead to them do.
func (q *Service) LookedUp(ctx context.Context) map[string][]string {
	nodes, _, _ := q.gatherLookups(ctx) // the survey names the nodes that do not answer
	return namesByService(nodes)
}

func namesByService(nodes map[string]nodeLookups) map[string][]string {
	names := map[string][]string{}
	for _, node := range nodes {
		for service, r := range node.Records {
			if r == nil {
				continue
			}
			seen := slices.AppendSeq(slices.Collect(maps.Keys(r.Found)), maps.Keys(r.Requested))
			isAlias := func(name string) bool { return node.Aliases[service][name] != "" }
			names[service] = append(names[service], slices.DeleteFunc(seen, isAlias)...)
		}
	}
	for service, list := range names {
		names[service] = slices.Clone(ordered.Union(list)) // without the room of the duplicates
	}
	return names
}

// membersOf returns the workloads that policies can select, by service.
func membersOf(view *identity.View) map[string][]*identity.Workload {
	members := map[string][]*identity.Workload{}
	for _, w := range view.Workloads {
		if !w.HostNetwork {
			members[w.Service.String()] = append(members[w.Service.String()], w)
		}
	}
	return members
}

// Lookups returns the outside names that services look up on any node, and whether they are restricted.
func (q *Service) Lookups(ctx context.Context) (api.Lookups, error) {
	nodes, missing, err := q.gatherLookups(ctx)
	if err != nil {
		return api.Lookups{}, err
	}

	current := q.Desired.Snapshot().At(q.Index.View())
	members := membersOf(current.View)
	services := q.directory(ctx, current.View)
	for _, e := range services.All() {
		list := services.Workloads(e.Service)
		isIdleJob := e.Job && e.Life == directory.BetweenRuns
		hasOwnNetwork := len(list) > 0 && !list[0].HostNetwork
		if isIdleJob && hasOwnNetwork {
			members[e.Service.String()] = list[:1]
		}
	}
	permanent := effect.Permanent(current.Policies.Set)
	universe := effect.NewUniverse(current.View, permanent)

	blocked := impact.BlockedNames(current, q.Observer.Edges())
	var silent []string
	for _, m := range missing {
		silent = append(silent, m.Node)
	}
	servicesOn := q.Observer.ServicesOn(silent)

	out := api.Lookups{Services: []api.ServiceLookups{}, Missing: missing}
	for _, service := range slices.Sorted(maps.Keys(members)) {
		w := members[service][0]
		row := lookupRow(current, w, nodes)
		concerns := func(node string) bool { return servicesOn[node] == nil || servicesOn[node][w.Service] }
		row.Unaffected = len(silent) > 0 && !slices.ContainsFunc(silent, concerns)
		row.Ruled, row.Open = namedEgress(universe, permanent, w)
		isBlocked := func(name string) bool { return blocked[impact.CalledName{Client: w.Service, Name: name}] }
		row.Names = sortedWithout(row.Names, func(name string) bool {
			return isBlocked(name) || slices.ContainsFunc(row.Ruled, func(pattern string) bool { return policy.MatchesName(pattern, name) })
		})
		row.Blocked = sortedWithout(slices.Clone(row.Requested), func(name string) bool { return !isBlocked(name) })
		for _, member := range members[service] {
			_, answered := nodes[member.Node]
			runsElsewhere := !member.Local && member.Node != "" && len(member.Addrs) > 0
			if runsElsewhere && !answered {
				row.Problem = "node " + member.Node + " did not answer, or runs no daemon that can filter lookups"
			}
			if member.OpenLookups != "" {
				row.Open = "the lookups of " + member.Name + " cannot be filtered: " + member.OpenLookups
			}
			row.Restricted = row.Restricted && row.Problem == "" && current.LookupsOf(member).Enforced()
		}
		if e := services.Lookup(w.Service); e != nil && e.Resolver {
			row.Open = "it is a resolver"
		}
		out.Services = append(out.Services, row)
	}
	return out, nil
}

// lookupRow combines the records of a workload's service with its policies.
func lookupRow(current *state.State, w *identity.Workload, nodes map[string]nodeLookups) api.ServiceLookups {
	rules := current.LookupsOf(w)
	row := api.ServiceLookups{Service: w.Service.String(), Restricted: rules.Enforced()}
	for _, p := range rules.Active.Policies {
		row.Policies = append(row.Policies, p.String())
	}
	for node, l := range nodes {
		if r := l.Records[row.Service]; r != nil {
			row.StartSeen = row.StartSeen || r.StartSeen
			row.Names = slices.AppendSeq(row.Names, maps.Keys(r.Found))
			row.Requested = slices.AppendSeq(row.Requested, maps.Keys(r.Requested))
		}
		if problem := l.Problems[row.Service]; problem != "" {
			row.Problem = max(row.Problem, "on node "+node+", "+problem)
		}
	}

	row.Requested = sortedWithout(row.Requested, func(name string) bool { return rules.DeniedBy(name) == nil })
	return row
}

func sortedWithout(names []string, omit func(string) bool) []string {
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), omit)
}

// namedEgress returns the names in the egress rules of a workload, and a reason if it may call any host. A rule for
// port 53 is none, because the filter reads the queries to every address.
func namedEgress(u *effect.Universe, set *policy.Set, w *identity.Workload) (patterns []string, open string) {
	pod := u.Include(w)
	access := u.Access(set, pod, policy.Egress)
	for _, peer := range u.Peers(pod, policy.Egress, set) {
		if peer.Kind == effect.Name {
			patterns = append(patterns, peer.Name)
		}
		if peer.Kind != effect.World {
			continue
		}
		for _, r := range access.Rulings(peer) {
			switch ports := r.Ports.Without(effect.DNSPorts); {
			case !r.Allow || len(ports) == 0:
			case r.Policy == nil:
				open = "its egress is not isolated"
			default:
				open = fmt.Sprintf("it may call any outside host on %s, by rule %s", r.Ports, r.Rule)
			}
		}
	}
	return ordered.Union(patterns), open
}

// deniedLookups returns the lookups that await a decision.
func (q *Service) deniedLookups(ctx context.Context) (out []api.DeniedLookup, _ error) {
	current := q.Desired.Snapshot().At(q.Index.View())
	if !restrictsLookups(current) {
		return nil, nil
	}
	nodes, _, err := q.gatherLookups(ctx) // the review names the nodes that do not answer

	// The denial of a call has decided on its name too.
	refused := impact.BlockedNames(current, slices.DeleteFunc(slices.Clone(q.Observer.Edges()), func(e flow.Edge) bool { return !e.Refused() }))

	// A job that failed for a denied lookup no longer runs.
	seen := map[identity.Service]bool{}
	alerts := q.Alerting.OfKind(alert.DeniedLookup)
	for _, w := range slices.Concat(current.View.Workloads, current.View.Past(q.Now())) {
		if rules := current.LookupsOf(w); rules.Active.Restricted() && !seen[w.Service] {
			seen[w.Service] = true
			names := slices.DeleteFunc(lookupRow(current, w, nodes).Requested, func(name string) bool {
				return refused[impact.CalledName{Client: w.Service, Name: name}]
			})
			for _, l := range apirow.DeniedLookups(w.Service, names, rules.Active, rules.Enforced()) {
				l.Rule = current.RuleAfterLookup(w, l.Name)
				l.Acknowledged = isAcknowledged(l, alerts)
				out = append(out, l)
			}
		}
	}
	slices.SortStableFunc(out, func(a, b api.DeniedLookup) int { return strings.Compare(a.Client, b.Client) })
	return out, err
}

// isAcknowledged reports whether a lookup is blocked, and has not occurred since its alerts were acknowledged.
func isAcknowledged(l api.DeniedLookup, alerts []alert.Alert) (found bool) {
	for _, a := range alerts {
		ofDomain := a.Server.Name == "" && strings.HasPrefix(l.Name, "*")
		if a.Client.Service != l.Client || a.Server.Name != l.Name && !ofDomain {
			continue
		}
		if a.Last.After(a.Details.Acked) {
			return false
		}
		found = l.State == "denied"
	}
	return found
}

// markLookups marks the services of a graph whose lookups are restricted.
func markLookups(nodes []api.GraphNode, current *state.State) {
	if !restrictsLookups(current) {
		return
	}
	members := membersOf(current.View)
	isOpen := func(w *identity.Workload) bool { return !current.LookupsOf(w).Enforced() }
	for i, n := range nodes {
		nodes[i].RestrictsLookups = len(members[n.Name]) > 0 && !slices.ContainsFunc(members[n.Name], isOpen)
	}
}

// addLookupProblems adds a limit to each service whose restriction of lookups some node does not apply.
func (q *Service) addLookupProblems(ctx context.Context, services []api.ServiceExposure) error {
	if !restrictsLookups(q.Desired.Snapshot().At(q.Index.View())) {
		return nil
	}
	all, err := q.Lookups(ctx)
	for _, row := range all.Services {
		if len(row.Policies) == 0 || row.Problem == "" {
			continue
		}
		if i := slices.IndexFunc(services, func(s api.ServiceExposure) bool { return s.Service == row.Service }); i >= 0 {
			services[i].Lookups = nil
			services[i].Limits = append(services[i].Limits, "its DNS lookups are not restricted: "+row.Problem)
		}
	}
	return err
}

// explainLookup explains whether a client may look up a name. Of several workloads it shows the most restricted.
func (q *Service) explainLookup(ctx context.Context, r api.ExplainRequest) (api.Explanation, error) {
	view := q.Index.View()
	services := q.directory(ctx, view)
	clients, err := resolve.All(services, r.Client)
	if err != nil {
		return api.Explanation{}, err
	}
	words := services.Words()
	x, client, err := q.protectionOf(ctx, view, clients).State.At(view).ExplainLookup(words, clients, r)
	if err != nil {
		return x, err
	}
	addDisplayNames(&x, words)
	if x.Verdict != policy.Deny.String() {
		return x, nil
	}

	switch why, known := q.passesAnyway(ctx, client, r.Server); {
	case why != "":
		x.Verdict, x.Policy = policy.Allow.String(), policy.Allow.String()
		x.Egress.Verdict, x.Egress.Reason, x.Egress.Fix, x.Remedy = x.Verdict, why, nil, ""
	case !known:
		x.Unconfirmed = true
		x.Notes = append(x.Notes, "node "+client.Node+" did not answer, or runs no daemon that can filter lookups")
	}
	return x, nil
}

// passesAnyway asks the node of a workload why a lookup passes that the rules deny. It returns "" if it does not, or if
// the node is not known to apply them.
func (q *Service) passesAnyway(ctx context.Context, w *identity.Workload, name string) (why string, known bool) {
	if w.Node == "" && !w.Local {
		return "", true // it does not run
	}
	nodes, _, _ := q.gatherLookups(ctx) // an error leaves the node unknown
	node, known := nodes[cmp.Or(w.Node, q.Config.Node)]
	service := w.Service.String()
	if problem := node.Problems[service]; problem != "" {
		return "lookups are not restricted: " + problem, true
	}
	if source := node.Aliases[service][strings.ToLower(strings.TrimSuffix(name, "."))]; source != "" {
		return "the answer for " + source + " leads to it, and is still valid", true
	}
	return "", known || w.Local
}
