package permit

import (
	"cmp"
	"errors"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var policyTypes = map[policy.Direction]networkingv1.PolicyType{
	policy.Ingress: networkingv1.PolicyTypeIngress,
	policy.Egress:  networkingv1.PolicyTypeEgress,
}

func parseGenerated(text string) (*policy.Policy, error) {
	p, err := policytext.Parse(text)
	if err == nil && (p == nil || p.Kind != policy.KindPolicy) {
		err = errors.New("want one generated Policy")
	}
	return p, err
}

// create adds a whole generated policy.
func (r *rework) create(text string) error {
	p, err := parseGenerated(text)
	if err != nil {
		return err
	}
	if r.find(p.Key()) != nil { // that policy is for other workloads
		p.Name = r.freeName(p.Key(), p.Name+"-generated", nil)
	}
	r.withholdEnforced(p, reasons.Keys(reasons.Allowed(p)))
	return r.put(*p)
}

// add gives a service the generated permissions that it lacks.
func (r *rework) add(a api.Addition) error {
	service, err := r.evidence.Workload(a.Service)
	fresh, parseErr := parseGenerated(a.YAML)
	if err := cmp.Or(err, parseErr); err != nil {
		return err
	}

	forEach(&err, directions, func(d policy.Direction) error {
		s := &side{subject: service, direction: d}
		rules := policytext.Only(fresh.Rules(d), d, a.Permissions)
		isolated, mustIsolate := false, slices.Contains(a.Isolate, d.String())
		for _, p := range r.about(s) {
			isolated = isolated || p.Isolates(d)
			if p.Namespace != "" && r.selectsAll(p, service) {
				rules = policytext.Minus(rules, p.Rules(d))
			}
		}

		target := r.target(s, fresh, rules)
		if !isolated && !mustIsolate { // an open end needs only the rules that no traffic would restore when it is isolated
			target = r.separate(s, service.Service.Name+" answers", 0)
			rules = ofAnswers(rules, d, reasons.Of(fresh))
		}
		rules = policytext.Minus(rules, r.opening(&target, d, rules, reasons.Of(fresh), nil))
		if d == policy.Egress {
			rules = r.withoutDeniedMembers(a.Service, fresh, rules)
		}
		if !mustIsolate && len(rules) == 0 {
			return nil
		}
		policytext.SetRules(&target, d, slices.Concat(target.Rules(d), rules))
		table := reasons.Of(&target)
		table.Merge(reasons.Of(fresh))
		table.Annotate(&target)
		return cmp.Or(r.put(target), r.checkAdded(s, rules, table))
	})
	return err
}

// withoutDeniedMembers withholds the generated egress rules for the calls between a service's members that its ingress
// denies. They would allow no call, and a plan would list them as if they did.
func (r *rework) withoutDeniedMembers(service string, fresh *policy.Policy, egress []policy.Rule) []policy.Rule {
	table := reasons.Of(fresh)
	return policytext.Without(egress, func(part policy.Rule) bool {
		x := reasons.Split(policy.Egress, part)[0]
		isOfMembers := table.Permission(policy.Egress, x.Peer, x.Port).Name == reasons.Members
		if !isOfMembers || len(r.opening(fresh, policy.Ingress, []policy.Rule{part}, table, nil)) == 0 {
			return false
		}
		r.Withheld = append(r.Withheld, Part{service, x, service})
		return true
	})
}

// ofAnswers returns the parts of generated rules that implement an answer.
func ofAnswers(rules []policy.Rule, d policy.Direction, table reasons.Table) []policy.Rule {
	return policytext.Without(rules, func(part policy.Rule) bool {
		x := reasons.Split(d, part)[0]
		return table.Permission(d, x.Peer, x.Port).Basis != api.BasisWider
	})
}

// checkAdded records added rules. It returns an error if a Deny rule defeats one that implements an answer. One that
// [Writer.Deny] has written stays, and does not hold up the other rules.
func (r *rework) checkAdded(s *side, rules []policy.Rule, table reasons.Table) error {
	for _, part := range policytext.Parts(rules...) {
		x := reasons.Split(s.direction, part)[0]
		r.Added = append(r.Added, Part{Service: s.subject.Service.String(), Permission: x})
		if x.Peer == nil || table.Permission(s.direction, x.Peer, x.Port).Basis != api.BasisWider {
			continue
		}
		answered := &side{subject: s.subject, direction: s.direction, other: End{Peer: *x.Peer}, rule: policy.Rule{Ports: part.Ports}}
		if err := r.prepare(answered); err != nil {
			return err
		}
		switch allowing, denying := r.matchedRules(answered, r.setOf(answered)); {
		case len(allowing) > 0 || len(denying) == 0 || isDefault(denying[0]):
		case !policytext.IsSeparate(denying[0].Policy):
			return deniedBy(denying[0])
		default:
			key := denying[0].Policy.Key()
			r.pendingf("your denial in %s stays, so the answer for the %s has no effect on %s; to lift it, allow that call", key, s, answered.other)
		}
	}
	return nil
}

// home returns a policy of a kind that isolates a side and may take its rules, or nil.
func (r *rework) home(s *side, kind string) *policy.Policy {
	for _, p := range r.about(s) {
		// A NetworkPolicy that loses rules gets their replacement, whichever labels it selects by.
		replacing := kind == policy.KindNetworkPolicy && r.isEdited(p) && !r.selectsOthers(p, s.subject)
		isOwn := p.Kind == kind && r.selectsAll(p, s.subject) && (replacing || r.selectsOnly(p, s.subject))
		if isOwn && p.Isolates(s.direction) && r.mayChange(p) {
			return p
		}
	}
	return nil
}

// target returns the policy that takes generated rules. A NetworkPolicy does so only if it can express them exactly: a DNS
// name, for example, would become one address or the whole internet.
func (r *rework) target(s *side, fresh *policy.Policy, rules []policy.Rule) policy.Policy {
	if p := r.home(s, policy.KindPolicy); p != nil {
		return withComments(p)
	}
	if p := r.home(s, policy.KindNetworkPolicy); p != nil {
		added := policy.Policy{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name}
		policytext.SetRules(&added, s.direction, rules)
		if policytext.SameRules(expressible(added), &added) {
			return withComments(p)
		}
	}

	// The two directions share a new policy.
	p := policy.Policy{Kind: fresh.Kind, Namespace: fresh.Namespace, Name: fresh.Name}
	p.Spec.PodSelector = fresh.Spec.PodSelector
	isNew := func(o *policy.Policy) bool { return r.start.find(o.Key()) == nil && r.selectsOnly(o, s.subject) }
	p.Name = r.freeName(p.Key(), fresh.Name, isNew)
	if existing := r.find(p.Key()); existing != nil {
		p = *existing
	}
	p.Spec.PolicyTypes = append(slices.Clip(p.Spec.PolicyTypes), policyTypes[s.direction])
	return p
}

// withholdEnforced removes the generated permissions of a policy that would open what an end in mode enforce denies.
func (r *rework) withholdEnforced(p *policy.Policy, generated []string) {
	table := reasons.Of(p)
	for _, d := range directions {
		denied := r.opening(p, d, policytext.Only(p.Rules(d), d, generated), table, r.Enforces)
		policytext.SetRules(p, d, policytext.Minus(p.Rules(d), denied))
	}
	table.Annotate(p)
}

// opening returns the parts of generated rules that, as rules of p, would admit a service or a recorded connection that
// the permanent rules denied before the intent. Those that implement a decision may. counts limits the pods, or is nil.
func (r *rework) opening(
	p *policy.Policy, d policy.Direction, rules []policy.Rule, table reasons.Table, counts func(*identity.Workload) bool,
) (out []policy.Rule) {
	subjects := slices.DeleteFunc(r.universe.Selected(p), func(x *effect.Party) bool {
		return !x.IsService() || (counts != nil && !counts(x.Workload))
	})
	before := effect.Permanent(r.start.setFor(subjects))
	probe := policy.Policy{Kind: policy.KindPolicy, Namespace: p.Namespace}
	probe.Name = r.freeName(probe.Key(), "probe", nil)
	probe.Spec = policy.Spec{PodSelector: p.Spec.PodSelector, Priority: p.Spec.Priority, NoIsolation: true}

	for _, part := range policytext.Parts(rules...) {
		x := reasons.Split(d, part)[0]
		if basis := table.Permission(d, x.Peer, x.Port).Basis; basis == api.BasisAccepted || basis == api.BasisWider {
			continue
		}
		policytext.SetRules(&probe, d, []policy.Rule{part})
		after, err := before.With(probe)
		for _, subject := range subjects {
			if err != nil { // the rule is invalid, which its policy reports
				break
			}
			if peer := cmp.Or(r.admitted(subject, d, before, after), r.deniedName(subject, x, before)); peer != "" {
				r.Withheld = append(r.Withheld, Part{subject.Name, x, peer})
				out = append(out, part)
				break
			}
		}
	}
	return out
}

// admitted returns a known peer that an end denies in one set and allows in another, or "". Outside ends are compared by
// their recorded connections, because a rule for a name may replace one for the addresses that the name had.
func (r *rework) admitted(subject *effect.Party, d policy.Direction, before, after *policy.Set) string {
	old, next := r.universe.Access(before, subject, d), r.universe.Access(after, subject, d)
	peers := r.universe.Peers(subject, d, after)
	if len(next.Allowed(r.universe.Stranger).Without(old.Allowed(r.universe.Stranger))) > 0 {
		peers = r.universe.Pods
	}
	for _, peer := range peers {
		if peer.IsService() && len(next.Allowed(peer).Without(old.Allowed(peer))) > 0 {
			return peer.Name
		}
	}

	for _, c := range r.evidence.Outside(subject.Workload.Service, d) {
		if before.EvaluateSide(r.View, c, d).Verdict == policy.Allow || after.EvaluateSide(r.View, c, d).Verdict != policy.Allow {
			continue
		}
		if d == policy.Ingress {
			return EndOf(r.View, c.Client, 0, nil).String()
		}
		return EndOf(r.View, c.Server, c.Port, c.Names).String()
	}
	return ""
}

// deniedName returns the DNS name of a permission if a set denies its lookup, or "". A rule for a name also allows its lookup.
func (r *rework) deniedName(subject *effect.Party, x reasons.Permission, set *policy.Set) string {
	if x.Peer == nil || x.Peer.DNSName == "" || effect.MayLookUp(set.LookupsIn(r.View, subject.Workload), normalName(x.Peer.DNSName)) {
		return ""
	}
	return x.Peer.DNSName
}
