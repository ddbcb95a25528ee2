package explain

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Explanation explains both ends of a connection.
type Explanation struct {
	Decision policy.Decision
	Egress   Side
	Ingress  Side
}

// Side explains the decision at one end.
type Side struct {
	Rules []Rule // the deciding rule, then matching rules, then near misses
	Fix   *Fix   // a change that would allow a denied connection; nil if no single change does
}

// The relations of a rule to a connection.
const (
	Decides = "decides"
	Matches = "matches" // the rule matches, but another one decides
	Near    = "near"
)

// Rule is a rule with its relation to the connection.
type Rule struct {
	Rule   string // "shop/cart ingress[0]"
	Source string // "shop.yaml:14:5"
	Action string // allow, deny or pass
	Match  string // Decides, Matches or Near
	Why    string // an explanation; for a near miss, the part that does not match
}

// Fix is a single policy change that would allow a connection that one side denies.
type Fix struct {
	Text string // the change and its location
	YAML string // the text to insert
}

// maxRules limits the rules listed for one side.
const maxRules = 50

// Judge evaluates a connection, usually with policy.Set.Evaluate on a view.
type Judge func(*policy.Set, policy.Connection) policy.Decision

// Explain explains the decision of a set for a connection. For a connection to a Service address,
// it explains a backend that has the same decision.
func Explain(view *identity.View, set *policy.Set, evaluate Judge, c policy.Connection) Explanation {
	out := Explanation{Decision: evaluate(set, c)}
	c = representative(view, set, c, out.Decision)
	explain := func(dir policy.Direction, subject *identity.Workload) Side {
		if subject == nil || subject.HostNetwork {
			return Side{}
		}
		a := &explainer{view: view, set: set, evaluate: evaluate, c: c, dir: dir, subject: subject}
		return a.side(out.Decision.Side(dir))
	}
	out.Egress = explain(policy.Egress, c.Client.Workload)
	out.Ingress = explain(policy.Ingress, c.Server.Workload)
	return out
}

// explainer evaluates variants of the policies of one end.
type explainer struct {
	view     *identity.View
	set      *policy.Set
	evaluate Judge
	c        policy.Connection
	dir      policy.Direction
	subject  *identity.Workload
}

func (a *explainer) side(d policy.SideDecision) Side {
	var out Side
	about := a.set.About(a.subject, a.dir)
	for _, p := range about {
		positions := p.Positions()
		for i := range p.Rules(a.dir) {
			if r, ok := a.rule(p, i, d.Rule); ok {
				r.Source = positions.At(path(a.dir, i))
				out.Rules = append(out.Rules, r)
			}
		}
	}
	if d.Verdict != policy.Allow {
		out.Rules = append(out.Rules, a.misplacedRules(about)...)
		out.Fix = a.fix()
	}
	rank := map[string]int{Decides: 0, Matches: 1, Near: 2}
	slices.SortStableFunc(out.Rules, func(x, y Rule) int { return rank[x.Match] - rank[y.Match] })
	out.Rules = out.Rules[:min(len(out.Rules), maxRules)]
	return out
}

// misplacedRules finds rules that would allow the connection with another pod selector or in the other direction.
// applicable are the policies that apply to this end.
func (a *explainer) misplacedRules(applicable []*policy.Policy) (out []Rule) {
	for _, p := range a.set.Policies() {
		if !slices.Contains(applicable, p) {
			out = append(out, a.nearSubject(p)...)
		}
	}
	for _, p := range a.set.About(a.subject, opposite(a.dir)) {
		out = append(out, a.wrongDirection(p)...)
	}
	return out
}

func opposite(d policy.Direction) policy.Direction {
	if d == policy.Egress {
		return policy.Ingress
	}
	return policy.Egress
}

// rule returns the relation of a rule to the connection, or false if there is none.
func (a *explainer) rule(p *policy.Policy, i int, decidingRule string) (Rule, bool) {
	r := p.Rules(a.dir)[i]
	out := Rule{Rule: name(p, a.dir, i), Action: r.Action.String(), Match: Near}
	other := a.otherName()
	port := portName(a.c)
	effect := verbs[r.Action] + " " + other + " on " + port
	expired := a.expired(p, i)
	matches := a.ruleMatches(p, r)
	switch {
	case expired && matches:
		out.Why = effect + ", but expired at " + r.Expires.UTC().Format(expiryLayout)
	case expired:
		return Rule{}, false
	case matches && out.Rule == decidingRule:
		out.Match = Decides
		out.Why = effect
		if !r.Expires.IsZero() {
			out.Why += " until " + r.Expires.UTC().Format(expiryLayout)
		}
	case matches:
		out.Match = Matches
		out.Why = effect + ", but another rule takes precedence"
	case a.ruleMatches(p, withoutPorts(r)):
		out.Why = "applies to " + other + ", but on " + ports(r) + " only"
	case a.ruleMatches(p, withoutPeers(r)):
		why := a.nearPeer(p, r)
		if why == "" {
			return Rule{}, false
		}
		out.Why = "applies to " + port + ", but " + why
	default:
		return Rule{}, false
	}
	return out, true
}

const expiryLayout = "2006-01-02 15:04 UTC"

var verbs = map[policy.Action]string{policy.ActionAllow: "allows", policy.ActionDeny: "denies", policy.ActionPass: "passes on"}

// expired reports whether a rule has expired.
func (a *explainer) expired(p *policy.Policy, i int) bool {
	return !p.Rules(a.dir)[i].Expires.IsZero() && a.set.Expired(p, a.dir, i)
}
