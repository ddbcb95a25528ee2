package permit

import (
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// NetworkPolicies outlast Bulkhead, and other engines enforce them without its own kinds and its built-in rule for DNS. A
// handover gives them the rules for the learned calls that they would then deny.

// handoverSuffix ends the name of the NetworkPolicy that a handover creates for a service.
const handoverSuffix = "calls"

// Handover adds rules to the NetworkPolicies in the draft of its Writer.
type Handover struct {
	*Writer

	// Leaving means that the rules are for the time after Bulkhead. They may then be wider than the active ones, and go
	// only into new policies.
	Leaving bool

	Edited []policy.Key // the policies that got rules
	Added  []Part       // the rules that give future pods a permission; the others change no verdict

	remains   func(*policy.Policy) bool
	start     *Writer       // without the edits of the handover
	permanent *policy.Set   // of start
	plain     identity.View // as Kubernetes defines it
}

// NewHandover begins a handover after the edits so far. remains reports whether a NetworkPolicy is an object of the
// cluster, which other engines read.
func (w *Writer) NewHandover(remains func(*policy.Policy) bool) *Handover {
	h := &Handover{Writer: w, remains: remains, start: w.Fork(), permanent: effect.Permanent(w.Result()), plain: *w.View}
	h.plain.NoDNS, h.plain.NoNode = true, false
	return h
}

// NarrowedBy returns the services of the NetworkPolicies that lose a rule by some edits.
func (w *Writer) NarrowedBy(edits []Edit) map[identity.Service]bool {
	out := map[identity.Service]bool{}
	for _, e := range edits {
		loses := func(d policy.Direction) bool { return len(Edit{Before: e.After, After: e.Before}.Added(d)) > 0 }
		if e.Key.Kind != policy.KindNetworkPolicy || !slices.ContainsFunc(directions, loses) {
			continue
		}
		for _, pod := range w.universe.Selected(e.Before) {
			if pod.IsService() {
				out[pod.Workload.Service] = true
			}
		}
	}
	return out
}

// Denies reports whether the NetworkPolicies alone, before the handover, deny one end of a connection.
func (h *Handover) Denies(c policy.Connection, d policy.Direction) bool {
	s := sideOf(c, d)
	if s.subject == nil || s.subject.HostNetwork {
		return false
	}
	if len(h.universe.Of(s.subject.Service)) == 0 {
		h.universe.Include(s.subject)
	}
	return !h.allows(h.remaining(h.start, s), c, d)
}

func sideOf(c policy.Connection, d policy.Direction) *side {
	if d == policy.Ingress {
		return &side{subject: c.Server.Workload, direction: d}
	}
	return &side{subject: c.Client.Workload, direction: d}
}

// Keep makes the NetworkPolicies alone allow one end of a connection, if all policies together allow that connection. It
// returns one of the values of [api.StrandedCall.Rule], or "" if no rule is missing.
func (h *Handover) Keep(c policy.Connection, d policy.Direction) string {
	if !h.Denies(c, d) {
		return ""
	}
	s, decision := sideOf(c, d), h.permanent.Evaluate(h.View, c)
	if decision.Verdict != policy.Allow {
		return ""
	}

	home, selectable := h.home(s)
	if !selectable {
		return api.RuleNone
	}
	for _, x := range h.candidates(s, c, decision.Side(d)) {
		alone := home
		policytext.SetRules(&alone, d, x.rules)
		if !h.allows([]policy.Policy{alone}, c, d) {
			continue
		}
		// The rule for an earlier call may have covered this one.
		if !h.allows(h.remaining(h.Writer, s), c, d) && !h.add(s, home, x) {
			continue
		}
		if x.wider {
			return api.RuleWider
		}
		return api.RuleExact
	}
	return api.RuleNone
}

// remaining returns the NetworkPolicies of a draft that apply to a side.
func (h *Handover) remaining(w *Writer, s *side) (out []policy.Policy) {
	for _, p := range w.about(s) {
		if p.Kind == policy.KindNetworkPolicy && h.remains(p) {
			out = append(out, *p)
		}
	}
	return out
}

// allows reports whether some NetworkPolicies allow an end of a connection in any engine.
func (h *Handover) allows(list []policy.Policy, c policy.Connection, d policy.Direction) bool {
	set, err := policy.NewSet(list...)
	return err == nil && set.EvaluateSide(&h.plain, c, d).Verdict == policy.Allow
}

// home returns the NetworkPolicy that takes the rules for a side: the service's own one if that is edited anyway, or else
// one of a handover. It reports false if no labels select just that service.
func (h *Handover) home(s *side) (p policy.Policy, selectable bool) {
	name := validName(s.subject.Service.Name + " " + handoverSuffix)
	selector, selectable := h.plainSelector(s.subject)
	for _, d := range directions {
		for _, own := range h.remaining(h.Writer, &side{subject: s.subject, direction: d}) {
			isEdited, isOurs := h.indexOf(own.Key()) >= 0, strings.HasPrefix(own.Name, name)
			isNarrowed := isEdited && own.Isolates(s.direction) && (!selectable || h.selectsOnly(&own, s.subject))
			fits := isNarrowed || isOurs && (isEdited || !h.Leaving && h.mayEdit(&own))
			if fits && h.selectsAll(&own, s.subject) && !h.selectsOthers(&own, s.subject) {
				return isolating(withComments(&own), s.direction), true
			}
		}
	}

	p = policy.Policy{Kind: policy.KindNetworkPolicy, Namespace: s.subject.Namespace}
	p.Name = h.freeName(p.Key(), name, nil)
	p.Spec.PodSelector = selector
	p.Spec.PolicyTypes = append(p.Spec.PolicyTypes, policyTypes[s.direction])
	return p, selectable
}

// isolating returns a policy that also isolates a direction.
func isolating(p policy.Policy, d policy.Direction) policy.Policy {
	if !p.Isolates(d) {
		p.Spec.PolicyTypes = nil
		for _, each := range directions {
			p.Spec.PolicyTypes = append(p.Spec.PolicyTypes, policyTypes[each])
		}
	}
	return p
}

// add writes the rules of a candidate, unless they would change more than it may. It reports whether it did.
func (h *Handover) add(s *side, p policy.Policy, x candidate) bool {
	rules := slices.Concat(p.Rules(s.direction), policytext.Minus(x.rules, p.Rules(s.direction)))
	if h.Set.Find(p.Key()) == nil { // the rules of an existing policy keep their layout
		rules = policytext.Join(rules)
	}
	policytext.SetRules(&p, s.direction, rules)
	table := reasons.Of(&p)
	for _, r := range x.rules {
		table.Add(s.direction, r, x.reason)
	}
	table.Annotate(&p)

	next, err := h.with(p)
	if err != nil {
		return false
	}
	if !h.Leaving {
		changed := false
		for c := range h.changes(time.Time{}, next, h.universe.Selected(&p)) {
			if !h.tolerates(x, c) {
				return false
			}
			changed = true
		}
		if changed {
			for _, r := range x.rules {
				for _, permission := range reasons.Split(s.direction, r) {
					h.Added = append(h.Added, Part{Service: s.subject.Service.String(), Permission: permission})
				}
			}
		}
	}

	h.draft = next
	if !slices.Contains(h.Edited, p.Key()) {
		h.Edited = append(h.Edited, p.Key())
	}
	return true
}

// tolerates reports whether a candidate may cause a change in the active policies. Labels cannot exclude future pods as
// the name of a service does, so a rule for one call may admit those.
func (h *Handover) tolerates(x candidate, c effect.Change) bool {
	switch {
	case x.isCopy:
		return false
	case !c.Subject.IsService():
		return true
	case len(c.Lost) > 0:
		return false
	}
	return !c.Peer.IsService() || slices.ContainsFunc(x.services, func(w *identity.Workload) bool { return h.belongs(c.Peer, w) })
}
