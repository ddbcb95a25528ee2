package query

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/lookups"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// nodeLookups is what one node knows about lookups, by service.
type nodeLookups struct {
	Records  map[string]*lookups.Record
	Problems map[string]string
}

func (q *Service) localLookups(context.Context, struct{}) (out nodeLookups, _ error) {
	out.Records, out.Problems = q.Dataplane.Lookups()
	return out, nil
}

// Lookups returns the outside names that services look up on any node, and whether they are restricted.
func (q *Service) Lookups(ctx context.Context) (api.Lookups, error) {
	nodes := map[string]nodeLookups{}
	coverage, err := q.calls.lookups.Gather(ctx, api.AllNodes, struct{}{}, func(node string, l nodeLookups) { nodes[node] = l })
	if err != nil {
		return api.Lookups{}, err
	}

	current := q.Desired.Snapshot().At(q.Index.View())
	members := map[string][]*identity.Workload{}
	for _, w := range current.View.Workloads {
		if !w.HostNetwork {
			members[w.Service.String()] = append(members[w.Service.String()], w)
		}
	}
	resolvers := map[identity.Service]bool{}
	for _, e := range q.Observer.Edges() {
		if e.Port == identity.DNSPort && e.Allowed() {
			resolvers[e.Server.Service] = true
		}
	}

	out := api.Lookups{Services: []api.ServiceLookups{}, Missing: coverage.Missing}
	for _, service := range slices.Sorted(maps.Keys(members)) {
		w := members[service][0]
		row := lookupRow(current, w, nodes)
		for _, member := range members[service] {
			if _, answered := nodes[member.Node]; !answered && !member.Local && member.Node != "" {
				row.Problem = "node " + member.Node + " did not answer, or runs no daemon that can filter lookups"
			}
			row.Restricted = row.Restricted && row.Problem == "" && current.LookupsOf(member).Enforced()
		}
		if resolvers[w.Service] || slices.ContainsFunc(w.Addrs, current.View.IsKnownResolver) {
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

	var patterns []string
	patterns, row.Open = namedEgress(current.Policies.Set, w)
	row.Requested = sortedWithout(row.Requested, func(name string) bool { return rules.DeniedBy(name) == nil })
	row.Names = sortedWithout(row.Names, func(name string) bool {
		return slices.ContainsFunc(patterns, func(pattern string) bool { return policy.MatchesName(pattern, name) })
	})
	if len(row.Names)+len(patterns) > policy.MaxLookupNames {
		row.Open = fmt.Sprintf("it uses more than %d names", policy.MaxLookupNames)
	}
	return row
}

func sortedWithout(names []string, omit func(string) bool) []string {
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), omit)
}

// namedEgress returns the names in the lasting egress rules of a workload, and a reason if it may call any host.
func namedEgress(set *policy.Set, w *identity.Workload) (patterns []string, open string) {
	if len(set.Selecting(w, policy.Egress)) == 0 {
		open = "its egress is not isolated"
	}
	anyHost := func(p policy.Peer) bool {
		return p.Network == policy.NetworkWorld || (p.IPBlock != nil && strings.HasSuffix(p.IPBlock.CIDR, "/0"))
	}
	for _, p := range set.About(w, policy.Egress) {
		for _, r := range p.Spec.Egress {
			if r.Action != policy.ActionAllow || !r.Expires.IsZero() {
				continue
			}
			if len(r.Peers) == 0 || slices.ContainsFunc(r.Peers, anyHost) {
				open = "it may call any outside host"
			}
			for _, peer := range r.Peers {
				patterns = append(patterns, strings.ToLower(strings.TrimSuffix(peer.DNSName, ".")))
			}
		}
	}
	return sortedWithout(patterns, func(name string) bool { return name == "" }), open
}

// addLookupProblems adds a limit to each service whose restriction of lookups some node does not apply.
func (q *Service) addLookupProblems(ctx context.Context, services []api.ServiceExposure) error {
	restricts := func(p *policy.Policy) bool { return p.Spec.Lookups != nil }
	if !slices.ContainsFunc(q.Desired.Snapshot().Policies.Set.Policies(), restricts) {
		return nil
	}
	all, err := q.Lookups(ctx)
	for _, row := range all.Services {
		if len(row.Policies) == 0 || row.Problem == "" {
			continue
		}
		if i := slices.IndexFunc(services, func(s api.ServiceExposure) bool { return s.Service == row.Service }); i >= 0 {
			services[i].Limits = append(services[i].Limits, "its DNS lookups are not restricted: "+row.Problem)
		}
	}
	return err
}

// explainLookup explains whether a client may look up a name. Of several workloads it shows the most restricted.
func (q *Service) explainLookup(ctx context.Context, r api.ExplainRequest) (api.Explanation, error) {
	view := q.Index.View()
	clients, err := resolve.All(q.directory(ctx, view), r.Client)
	if err != nil {
		return api.Explanation{}, err
	}
	if clients[0].Workload == nil {
		return api.Explanation{}, api.Errorf(api.BadRequest, "%s is not a workload, so no policy restricts its lookups", r.Client)
	}
	current := q.protectionOf(ctx, view, clients).State.At(view)
	verdict := func(p identity.Peer) policy.Verdict { return current.LookupsOf(p.Workload).Verdict(r.Server) }
	client := slices.MinFunc(clients, func(a, b identity.Peer) int { return cmp.Compare(verdict(a), verdict(b)) })

	rules := current.LookupsOf(client.Workload)
	x := apirow.ExplainLookup(client.String(), r.Server, rules.Active)
	x.Verdict = verdict(client).String()
	x.Egress.Mode = rules.Mode.String()
	if verdict(client) != policy.Deny {
		return x, nil
	}
	all, err := q.Lookups(ctx)
	for _, row := range all.Services {
		if row.Service == client.Workload.Service.String() && row.Problem != "" {
			x.Unconfirmed = true
			x.Notes = append(x.Notes, "the restriction is not applied: "+row.Problem)
		}
	}
	return x, err
}
