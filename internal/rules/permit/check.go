package permit

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"time"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// side is the part of an intent at one end: the connections between a service and another end, in one direction.
type side struct {
	subject   *identity.Workload
	direction policy.Direction
	other     End
	rule      policy.Rule // without peers
	reason    reasons.Reason
	ports     portset.Set
	addrs     []netip.Addr // see [Call.Addrs]
	aliased   bool         // see [Call.Aliased]
	named     command.Call

	// stopping adds the connections that reach the other end under another name or address. A denial must cover them, but
	// a permission cannot rely on them.
	stopping bool

	scope *policy.Set // allows exactly the ports and, unless that is a service, the other end; see prepare
}

func (s *side) String() string {
	return fmt.Sprintf("%s of %s", s.direction, directory.ServiceName(s.subject))
}

// prepare makes the ends of a side known, and compiles its scope.
func (w *Writer) prepare(s *side) (err error) {
	for _, workload := range []*identity.Workload{s.subject, s.other.Workload} {
		if workload != nil && len(w.universe.Of(workload.Service)) == 0 {
			w.universe.Include(workload)
		}
	}

	rule := policy.Rule{Ports: s.rule.Ports}
	if s.other.Workload == nil {
		rule.Peers = w.peers(s)
	}
	p := policy.Policy{Kind: policy.KindPolicy, Namespace: s.subject.Namespace, Name: "call"}
	s.scope, err = onlyAllowing(p, s.direction, rule)
	return err
}

// onlyAllowing returns a set in which the workloads that p selects may do nothing except what the rules match.
func onlyAllowing(p policy.Policy, d policy.Direction, rules ...policy.Rule) (*policy.Set, error) {
	both := []networkingv1.PolicyType{networkingv1.PolicyTypeIngress, networkingv1.PolicyTypeEgress}
	p.Spec = policy.Spec{PodSelector: p.Spec.PodSelector, PolicyTypes: both}
	for _, r := range rules {
		policytext.SetRules(&p, d, append(p.Rules(d), policy.Rule{Peers: r.Peers, Ports: r.Ports}))
	}
	return policy.NewSet(p)
}

// withoutBuiltIns returns the universe in which only rules allow anything, so that it shows what a rule matches.
func (w *Writer) withoutBuiltIns() *effect.Universe {
	u, view := *w.universe, *w.View
	view.NoNode = true
	view.NoDNS = true
	u.View = &view
	return &u
}

// horizons returns the states of a set in which an intent must have its effect. until is zero unless the intent expires.
// The list has the same length for every set.
func (w *Writer) horizons(until time.Time, set *policy.Set) (out []*policy.Set) {
	last := effect.Forever
	if !until.IsZero() {
		last = until.Add(-time.Nanosecond)
	}

	out = []*policy.Set{set.At(w.Now), set.At(last)}
	if len(w.Set.Shadows()) > 0 {
		promoted := set.Promoted()
		out = append(out, promoted.At(w.Now), promoted.At(last))
	}
	return out
}

// changes yields the effect of a draft in all horizons. pods must include those that its new edits select.
func (w *Writer) changes(until time.Time, next draft, pods []*effect.Party, scopes ...*policy.Set) iter.Seq[effect.Change] {
	return func(yield func(effect.Change) bool) {
		before, after := w.horizons(until, w.setFor(pods)), w.horizons(until, next.setFor(pods))
		for i := range before {
			if i > 0 && before[i] == before[i-1] && after[i] == after[i-1] { // no rule expires
				continue
			}
			for c := range w.universe.Changes(before[i], after[i], scopes...) {
				if !yield(c) {
					return
				}
			}
		}
	}
}

// matchedRule is the rule that decides some connections of a side, with its verdict.
type matchedRule struct {
	policy.Ruling
	direction policy.Direction
	partial   bool // it concerns only a block inside the range of addresses that is the other end
}

// matchedRules returns the rules of a set that decide the connections of a side, in all horizons.
func (w *Writer) matchedRules(s *side, full *policy.Set) (allowing, denying []matchedRule) {
	for _, set := range slices.Compact(w.horizons(s.rule.Expires, full)) {
		for _, subject := range w.universe.Of(s.subject.Service) {
			for _, r := range w.matchedRulesAt(s, subject, set) {
				if r.Allow {
					allowing = append(allowing, r)
				} else {
					denying = append(denying, r)
				}
			}
		}
	}
	return allowing, denying
}

func (w *Writer) matchedRulesAt(s *side, subject *effect.Party, set *policy.Set) (out []matchedRule) {
	var peers []*effect.Party
	if other := s.other.Workload; other != nil {
		peers = w.universe.Of(other.Service)
	} else {
		peers = w.universe.Peers(subject, s.direction, set, s.scope)
		if s.stopping {
			peers = append(s.inKnownFamilies(peers), s.overlaps(peers)...)
		}
	}

	actual := w.universe.Access(set, subject, s.direction)
	scope := w.withoutBuiltIns().Access(s.scope, subject, s.direction)
	for _, peer := range peers {
		// The view of another node counts this one as part of the world, which its own rules do not.
		if peer.Kind == effect.OwnNode && s.other.Peer.Network == policy.NetworkWorld {
			continue
		}
		meant := scope.ByFamily(peer)
		for family, list := range actual.ByFamily(peer) {
			for _, r := range list {
				r.Ports = r.Ports.And(effect.AllowedBy(meant[family]))
				if len(r.Ports) > 0 {
					out = append(out, matchedRule{r, s.direction, s.isRange() && peer.Name != s.other.String() && peer.String() != s.other.String()})
				}
			}
		}
	}
	return out
}

// adopt makes p part of the draft if that changes no verdict outside a side, and reaches the goal. p must
// have the selector of its current version.
func (w *Writer) adopt(s *side, p policy.Policy, goal func(allowing, denying []matchedRule) error) error {
	next, err := w.with(p)
	if err != nil {
		return err
	}

	for c := range w.changes(s.rule.Expires, next, w.universe.Selected(&p), s.scope) {
		if !w.covers(s, c) {
			return fmt.Errorf("a rule in %s would also change the %s of %s for %s", p.Key(), c.Direction,
				c.Subject.Display(w.universe.Words), c.Peer.Display(w.universe.Words))
		}
	}

	if goal != nil {
		if err := goal(w.matchedRules(s, next.setFor(w.universe.Of(s.subject.Service)))); err != nil {
			return err
		}
	}
	w.draft = next
	return nil
}

// covers reports whether a change concerns only the connections of a side.
func (w *Writer) covers(s *side, c effect.Change) bool {
	if c.Direction != s.direction || !w.belongs(c.Subject, s.subject) {
		return false
	}
	if s.other.Workload != nil && !w.belongs(c.Peer, s.other.Workload) {
		return false
	}
	meant := w.withoutBuiltIns().Access(s.scope, c.Subject, s.direction).Allowed(c.Peer)
	return len(c.Gained.Or(c.Lost).Without(meant).Without(w.behindResolver(s, c))) == 0
}

// behindResolver returns the ports on which the peer of a change serves the queries of a side to the network "dns".
func (w *Writer) behindResolver(s *side, c effect.Change) (ports portset.Set) {
	if s.direction != policy.Egress || s.other.Peer.Network != policy.NetworkDNS || c.Peer.Workload == nil {
		return nil
	}
	for _, b := range w.View.ResolverBackends(c.Subject.Workload) {
		owner := w.View.Owner(b.Addr)
		if owner != nil && owner.Service == c.Peer.Workload.Service && s.ports.Contains(portset.At(b.Protocol, identity.DNSPort)) {
			ports = ports.Or(portset.Range(b.Protocol, b.Port, b.Port))
		}
	}
	return ports
}

// belongs reports whether a party is part of the service of a workload, now or in future.
func (w *Writer) belongs(p *effect.Party, to *identity.Workload) bool {
	switch {
	case p.Workload == nil || p.Workload.Namespace != to.Namespace:
		return false
	case p.Workload.Service == to.Service:
		return true
	case p.IsService():
		r := w.View.Remembered(to.Service)
		return r != nil && r.Successor == p.Workload.Service.Name
	}
	return effect.MatchesPod(w.selectorsOf(to)[0], p.Workload, true)
}

// matchesAny reports whether a rule of p matches a connection of a side, whatever other rules decide.
func (w *Writer) matchesAny(s *side, p *policy.Policy, rule policy.Rule) bool {
	open, err := onlyAllowing(*p, s.direction, rule)
	if err != nil {
		return false
	}
	allowing, _ := w.matchedRules(s, open)
	return slices.ContainsFunc(allowing, func(r matchedRule) bool { return r.Policy != nil })
}

// matchesOnly reports whether a rule of p matches connections of a side and no others, whatever other rules decide.
func (w *Writer) matchesOnly(s *side, p *policy.Policy, rule policy.Rule) (found bool) {
	closed, closedErr := onlyAllowing(*p, s.direction)
	open, openErr := onlyAllowing(*p, s.direction, rule)
	if closedErr != nil || openErr != nil {
		return false
	}

	for c := range w.withoutBuiltIns().Changes(closed, open, s.scope) {
		if !w.covers(s, c) {
			return false
		}
		found = true
	}
	return found
}

// remove takes the permissions or denials that concern only a side out of a policy, if that changes nothing else.
func (w *Writer) remove(s *side, p *policy.Policy, action policy.Action) {
	w.removeSelected(s, p, action, w.matchesOnly)
}

// ruleFilter selects rules of a policy, each with one peer and one port, by their relation to a side.
type ruleFilter func(*side, *policy.Policy, policy.Rule) bool

// removeSelected is like remove, for the rules that a filter selects.
func (w *Writer) removeSelected(s *side, p *policy.Policy, action policy.Action, selects ruleFilter) {
	if !w.mayEdit(p) || !w.selectsOnly(p, s.subject) {
		return
	}

	next := withComments(p)
	policytext.SetRules(&next, s.direction, policytext.Without(next.Rules(s.direction), func(part policy.Rule) bool {
		return part.Action == action && selects(s, p, part)
	}))
	if !policytext.SameRules(p, &next) {
		reasons.Of(p).Annotate(&next)
		_ = w.adopt(s, next, nil) // the caller examines the verdicts that remain
	}
}

// withComments returns a copy of a policy whose rules have the comments of its text, so that a narrowed rule keeps them.
func withComments(p *policy.Policy) policy.Policy {
	out := *p
	if parsed, _ := policytext.Parse(p.Text); parsed != nil && policytext.SameRules(parsed, p) {
		out.Spec = parsed.Spec
	}
	return out
}

// describe names a matched rule, with its position if that is known.
func describe(r matchedRule) string {
	if r.Policy == nil || r.Policy.Source == "" {
		return "rule " + r.Rule
	}
	return fmt.Sprintf("rule %s (%s)", r.Rule, r.Policy.At(fmt.Sprintf("spec.%s[%d]", r.direction, r.Index)))
}

// nameOf returns the display name of a workload's service.
func (w *Writer) nameOf(x *identity.Workload) string { return w.universe.Words.Service(x.Service) }
