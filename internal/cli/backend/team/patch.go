package team

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/servicegraph"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Patch implements api.PathPatch for the ends in the user's namespace.
func (g *Graphs) Patch(ctx context.Context, r api.PatchRequest) (api.Patch, error) {
	if len(r.CloseNode) > 0 {
		return api.Patch{}, api.Errorf(api.BadRequest, "only a cluster administrator can check that all nodes are ready for allowNode: false")
	}
	var ends []string
	for _, c := range r.Calls {
		ends = append(ends, c.Client, c.Server)
	}
	n, err := g.loadEither(ctx, ends...)
	if err != nil {
		return api.Patch{}, err
	}
	assumed := n.assumeForeign(ends)

	calls, subjects, err := n.callsOfAlert(&r)
	if err != nil {
		return api.Patch{}, err
	}
	for _, c := range slices.Concat(calls, r.Routes) {
		r.Calls = append(slices.Clip(r.Calls), api.Call{Connection: c})
	}

	source := patch.Source{Now: n.now, Namespace: n.name}
	if source.State, err = n.withImposedIsolation(); err != nil {
		return api.Patch{}, err
	}
	for _, key := range n.keys() {
		source.Edges = append(source.Edges, n.published[key].Observed.Edge)
	}
	b, err := patch.New(source, &r)
	if err != nil {
		return api.Patch{}, err
	}

	for _, name := range assumed {
		b.Notef("your role cannot check that %s exists; the rule applies to that exact service name and port", name)
	}
	b.TrySeparately(func(fork *patch.Builder) { n.checkOthers(fork, &r) })
	gains, denials := n.checkOthers(b, &r)
	if b.Withhold(command.Command.RestrictsLookups) {
		b.Notef("only a cluster administrator can run protect --lookups, because it needs the daemons")
	}
	p, err := b.Finish()
	p.Effect.Changes = append(p.Effect.Changes, gains...)
	markDenied(p.Effect.Changes, denials)
	p.Effect.Overridable = decidesUnrecorded(b) || len(r.Revisions)+len(r.Reworks) > 0 && len(p.Effect.Changes) > 0
	p.Subjects = subjects
	p.Edges = nil // only the daemons record decisions
	return p, err
}

// decidesUnrecorded reports whether a patch decides more than recorded calls. Only those reveal cluster-wide policies.
func decidesUnrecorded(b *patch.Builder) bool {
	isBroad := func(c permit.Call) bool {
		return c.Client.Workload == nil || c.Server.Workload == nil || c.EndPort > c.Port
	}
	return len(b.Covered()) < len(b.Decided()) || slices.ContainsFunc(b.Decided(), isBroad)
}

// keys lists the published edges, sorted.
func (n *namespace) keys() []flow.Key {
	return slices.SortedFunc(maps.Keys(n.published), flow.Key.Compare)
}

// assumeForeign adds the services of other namespaces that no recorded call has made known, and returns their names.
func (n *namespace) assumeForeign(ends []string) (assumed []string) {
	for _, end := range ends {
		s, err := identity.ParseService(end)
		if err != nil || s.Namespace == n.name || !strings.Contains(end, "/") || strings.ContainsAny(s.Namespace, ".:") { // a CIDR
			continue
		}
		if _, err := resolve.All(n.directory(), end); err != nil && n.view.Remembered(s) == nil {
			n.index.Hear(identity.Remembered{Namespace: s.Namespace, Name: s.Name, Last: n.now})
			assumed = append(assumed, end)
		}
	}
	return assumed
}

// withImposedIsolation returns the state with a stand-in for each isolation by administrators that a denial has
// revealed. Without it, the writer would take such an end for open and add no rule.
func (n *namespace) withImposedIsolation() (*state.State, error) {
	all := maps.Clone(n.state.Policies.ByRef)
	add := func(end flow.End, side servicegraph.Side, direction networkingv1.PolicyType) {
		if end.Service.Namespace != n.name || !side.Denied || side.Tier != servicegraph.TierDefault {
			return
		}
		p := policy.Policy{Kind: policy.KindPolicy, Namespace: n.name}
		p.Name = "imposed-" + strings.ToLower(string(direction)) + "." + servicegraph.ObjectName(end.Service.Name)
		p.Spec.PodSelector.MatchLabels = map[string]string{identity.ServiceLabel: identity.LabelValue(end.Service.Name)}
		p.Spec.PolicyTypes = []networkingv1.PolicyType{direction}
		all[state.PolicyRefOf(&p)] = state.Policy{Policy: p} // without a source, it is never edited
	}
	for key, e := range n.published {
		add(key.Client, permanentSides(e).Egress, networkingv1.PolicyTypeEgress)
		add(key.Server, permanentSides(e).Ingress, networkingv1.PolicyTypeIngress)
	}

	policies, _, err := n.state.Policies.With(all, n.now)
	return n.state.With(policies, n.state.Modes), err
}

// checkOthers reports the recorded calls for which policies outside the namespace defeat the patch. It returns the
// permissions that the patch gains by preceding a Deny rule of those policies, which the writer cannot see, and the ends that
// still deny a call.
func (n *namespace) checkOthers(b *patch.Builder, r *api.PatchRequest) (gains []api.PermissionChange, denials []denial) {
	comparedAt := n.now
	if r.Until.IsZero() { // a permanent permission is a gain over a temporary one
		comparedAt = effect.Forever
	}
	before, after := n.evaluator(b.Writer.Set.At(comparedAt)), n.evaluator(b.Writer.Result().At(n.now))
	covered := b.Covered()

	for _, key := range n.keys() {
		name, e := patch.NameOf(key), n.published[key]
		if !slices.Contains(covered, name) {
			continue
		}
		ownBefore, allBefore, _ := before(e)
		own, all, known := after(e)
		if !known {
			continue
		}
		sides := permanentSides(e)
		if r.Deny {
			if all.Verdict == policy.Allow {
				b.Obstaclef("%s stays allowed by a policy that administrators manage", key)
			} else if doubt := cmp.Or(unknownOrder(own.Egress, sides.Egress), unknownOrder(own.Ingress, sides.Ingress)); doubt != "" {
				b.Notef("%s may stay allowed: %s", key, doubt)
			}
			continue
		}

		check := func(dir policy.Direction, end, peer flow.End, published servicegraph.Side) {
			if all.Side(dir).Verdict != policy.Allow {
				denials = append(denials, denial{dir, end, peer, flow.PortName(key.Protocol, key.Port)})
			}
			switch owner, doubt := end.Service.Namespace, unknownOrder(own.Side(dir), published); {
			case all.Side(dir).Verdict == policy.Allow:
				if allBefore.Side(dir).Verdict == policy.Deny && ownBefore.Side(dir).Verdict == policy.Allow {
					gains = append(gains, api.PermissionChange{
						Service: end.String(), Direction: dir.String(), Peer: peer.String(),
						Gains: flow.PortName(key.Protocol, key.Port), Temporary: !r.Until.IsZero(),
					})
				}
			case doubt != "":
				b.Obstaclef("%s may stay denied: %s", key, doubt)
			case owner == n.name || owner == "":
				b.Obstaclef("%s stays denied: %s", key, all.Side(dir).Reason)
			default:
				b.Obstaclef("%s stays denied %s", key, untilAllowed(name, owner))
			}
		}
		check(policy.Egress, key.Client, key.Server, sides.Egress)
		check(policy.Ingress, key.Server, key.Client, sides.Ingress)
	}
	return gains, denials
}

// denial is an end that denies a recorded call.
type denial struct {
	direction policy.Direction
	end, peer flow.End
	port      string
}

// markDenied adds the caveat to the gains whose other end denies a call. The writer cannot see the policies of that end.
func markDenied(rows []api.PermissionChange, denials []denial) {
	for _, d := range denials {
		for i, row := range rows {
			isOtherEnd := row.Service == d.peer.String() && row.Peer == d.end.String() && row.Direction != d.direction.String()
			if !isOtherEnd || row.Gains == "" || row.DeniedByPeer != "" {
				continue
			}
			rows[i].DeniedByPeer = impact.MayBeDenied
			if row.Gains == d.port {
				rows[i].DeniedByPeer = "the policies of " + d.end.String() + " still deny them"
			}
		}
	}
}

// evaluator returns a function that decides an edge regardless of modes: by a set of own policies alone, and together with
// all other policies.
func (n *namespace) evaluator(set *policy.Set) func(*servicegraph.Edge) (own, all policy.Decision, known bool) {
	s := n.state.WithSet(set)
	alone, combined := s.World(), n.worldWith(s, permanentSides)
	alone.Outcome, combined.Outcome = regardlessOfModes, regardlessOfModes

	return func(e *servicegraph.Edge) (own, all policy.Decision, known bool) {
		seen := resolve.SeenEdge(n.view, &e.Observed.Edge)
		own, _, _ = alone.Strictest(&seen)
		all, _, known = combined.Strictest(&seen)
		return own, all, known
	}
}

// untilAllowed names the command with which another namespace agrees to a call.
func untilAllowed(c api.Connection, owner string) string {
	allow := command.Allow(command.Call{Client: c.Client, Server: c.Server, Protocol: c.Protocol, Port: c.Port})
	return fmt.Sprintf("until the owner of namespace %s runs: kubectl %s", owner, allow.In(owner))
}

// callsOfAlert returns the calls and the subjects of the alert that a request names, if any.
func (n *namespace) callsOfAlert(r *api.PatchRequest) (calls []api.Connection, subjects []string, err error) {
	if r.Alert == "" {
		return nil, nil, nil
	}
	for _, a := range n.alerts {
		aboutCalls := a.Details != nil && (a.Kind == alert.DeniedBy || a.Kind == alert.NewEdge)
		if !aboutCalls || (a.ID != r.Alert && a.Details.ClientID != r.Alert) {
			continue
		}
		if len(r.Subjects) > 0 {
			a = a.Only(r.Subjects...)
		} else if a.NeedsOwnID(r.Alert) {
			continue
		}
		if a.Client.Service == policy.NetworkWorld { // a rule for that name would admit every outside address
			return nil, nil, api.Errorf(api.BadRequest, "alert %s has outside clients; name the call as CLIENT SERVER PORT", r.Alert)
		}

		subjects = append(subjects, a.Subjects()...)
		for _, e := range a.Details.Edges {
			c := api.Connection{Client: a.Client.Service, Server: e.Server, Protocol: e.Protocol.String(), Port: e.Port}
			if !strings.Contains(e.Server, "/") {
				c.Server = cmp.Or(e.Name, e.Server)
			}
			calls = append(calls, c)
		}
	}
	if len(calls) == 0 {
		return nil, nil, api.Errorf(api.NotFound, "alert %q has no such connection in %s; see: kubectl bulkhead alerts", r.Alert, n.name)
	}
	return calls, ordered.Union(subjects, r.Subjects), nil
}
