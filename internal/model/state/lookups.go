package state

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Lookups is what decides about the DNS lookups of one workload.
type Lookups struct {
	Mode   policy.Mode
	Active policy.LookupRules
	Tried  policy.LookupRules // with all shadows promoted

	Quarantined bool // the rules are those of a quarantine
}

// LookupsOf returns the rules for the lookups of a workload.
func (s *State) LookupsOf(w *identity.Workload) Lookups {
	l := Lookups{Active: s.Policies.Set.LookupsIn(s.View, w)}
	l.Tried = l.Active
	if shadows := s.Policies.Shadows; shadows != nil {
		l.Tried = shadows.Set.LookupsIn(s.View, w)
	}
	l.Mode = s.ModeOf(identity.Peer{Kind: identity.Pod, Workload: w})
	if l.Mode == policy.Enforce && s.UnreadableFor(w.ID) != "" {
		l.Mode = policy.AlertMode // the unreadable policy may allow more names
	}
	return l
}

// ConfinedLookups is like LookupsOf, but a quarantine leaves only the internal names. It is for a resolver on the
// workload's loopback interface, as Docker has one: no egress rule stops the queries that it forwards from the host.
func (s *State) ConfinedLookups(w *identity.Workload) Lookups {
	set := s.QuarantineOf(w)
	if set == nil {
		return s.LookupsOf(w)
	}
	rules := set.LookupsIn(s.View, w)
	return Lookups{Mode: policy.Enforce, Active: rules, Tried: rules, Quarantined: true}
}

// Enforced reports whether some lookups are stopped.
func (l Lookups) Enforced() bool {
	return l.Mode == policy.Enforce && l.Active.Stops()
}

// Verdict returns what happens to the lookup of a name.
func (l Lookups) Verdict(name string) policy.Verdict {
	switch allowed, _ := l.Active.Decide(name); {
	case allowed || l.Mode == policy.Learn:
		return policy.Allow
	case l.Mode == policy.Enforce:
		return policy.Deny
	}
	return policy.Alert
}

// DeniedBy returns a policy that denies a name, or will after a trial or the promotion of a shadow. It returns nil if
// there is none, and in learn mode.
func (l Lookups) DeniedBy(name string) *policy.Policy {
	for _, rules := range []policy.LookupRules{l.Active, l.Tried} {
		rules.Suspended = ""
		if allowed, _ := rules.Decide(name); !allowed && l.Mode != policy.Learn {
			return rules.Policies[0]
		}
	}
	return nil
}

// Same reports whether both have the same effect.
func (l Lookups) Same(o Lookups) bool {
	same := func(a, b policy.LookupRules) bool {
		sameName := func(p, q *policy.Policy) bool { return p.Key() == q.Key() }
		return slices.EqualFunc(a.Policies, b.Policies, sameName) && maps.Equal(a.Names, b.Names) &&
			a.Suspended == b.Suspended && a.Problem == b.Problem && slices.Equal(a.Internal, b.Internal)
	}
	return l.Mode == o.Mode && same(l.Active, o.Active) && same(l.Tried, o.Tried)
}

// ExplainLookup explains the lookup of a request for the client with the strictest verdict, which it also returns.
func (s *State) ExplainLookup(words directory.Words, clients []identity.Peer, r api.ExplainRequest) (api.Explanation, *identity.Workload, error) {
	if clients[0].Workload == nil {
		return api.Explanation{}, nil, api.Errorf(api.BadRequest, "%s is not a workload, so no policy restricts its lookups", r.Client)
	}
	verdict := func(p identity.Peer) policy.Verdict {
		if s.QuarantineOf(p.Workload) != nil { // it reaches no resolver
			return policy.Deny
		}
		return s.LookupsOf(p.Workload).Verdict(r.Server)
	}
	client := slices.MinFunc(clients, func(a, b identity.Peer) int { return cmp.Compare(verdict(a), verdict(b)) })

	rules := s.LookupsOf(client.Workload)
	x := apirow.ExplainLookup(client.String(), r.Server, rules.Active)
	x.Verdict = verdict(client).String()
	x.Egress.Mode = rules.Mode.String()
	if set := s.QuarantineOf(client.Workload); set != nil {
		x.Policy = x.Verdict
		x.Egress = api.ExplainSide{Isolated: true, Mode: x.Egress.Mode, Verdict: x.Verdict, Reason: set.Policies()[0].Spec.Reason}
	} else if x.Policy == policy.Deny.String() {
		x.Remedy = command.Allow(command.Lookup(words.Service(client.Workload.Service), r.Server)).String()
	}
	return x, client.Workload, nil
}

// RuleAfterLookup returns the Deny rule that blocks a workload's calls to a name on every port, or "". No command allows
// such a call.
func (s *State) RuleAfterLookup(w *identity.Workload, name string) string {
	isHost := !strings.Contains("."+name, "._") && !strings.HasSuffix(name, ".arpa")
	if !isHost { // no call follows the lookup of a service record or a reverse name
		return ""
	}

	// Only a rule without ports matches a connection that has no protocol.
	c := policy.Connection{Client: resolve.PodPeer(w), Protocol: identity.AnyProtocol, Names: []string{name}}
	c.Server = identity.Peer{Kind: identity.World, Addr: directory.SomeHost}
	if c.Client.Addr.Is6() {
		c.Server.Addr = directory.SomeHost6
	}
	if d := s.Permanent().Policies.Set.EvaluateSide(s.View, c, policy.Egress); d.Verdict == policy.Deny {
		return d.Rule
	}
	return ""
}
