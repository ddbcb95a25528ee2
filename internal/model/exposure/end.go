package exposure

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

type partyEnd struct {
	subject   *effect.Party
	direction policy.Direction
}

// end is one direction of a pod.
type end struct {
	partyEnd
	survey  *survey
	traffic *traffic
	peers   []*effect.Party // that its rules tell apart
	access  *effect.Access
	rulings map[*effect.Party][]policy.Ruling

	// These are set by prepare, because the ends of services that are not selected need only their verdicts.
	implicit, generated *effect.Access
	decisions           []decision
	kept                bool // the user has chosen to keep the service's policies as they are
}

// decision is what a part of a rule with a reason allows.
type decision struct {
	access *effect.Access
	reason reasons.Reason
}

// explanation classifies a permission.
type explanation struct{ class, reason string }

// share is some ports with one explanation.
type share struct {
	explanation
	ports portset.Set
}

func (s *survey) end(subject *effect.Party, d policy.Direction) *end {
	key := partyEnd{subject, d}
	if s.ends[key] == nil {
		s.ends[key] = &end{
			partyEnd: key,
			survey:   s,
			traffic:  s.trafficOf(subject.Workload.Service, d),
			peers:    s.universe.Peers(subject, d, s.set),
			access:   s.universe.Access(s.set, subject, d),
			rulings:  map[*effect.Party][]policy.Ruling{},
		}
	}
	return s.ends[key]
}

// prepare collects what can explain the permissions of an end.
func (e *end) prepare() {
	if e.implicit != nil {
		return
	}
	s, w := e.survey, e.subject.Workload
	e.implicit = s.universe.Access(s.denyAll, e.subject, e.direction)
	if s.set.ClosesNode(w) != nil {
		e.implicit = s.universe.Access(s.denyNode, e.subject, e.direction)
	}
	e.generated = s.universe.Access(s.generated, e.subject, e.direction)
	e.kept = s.answers[ServiceQuestion(w.Service.String())] == Keep

	for _, p := range slices.Concat(s.set.About(w, e.direction), s.generated.About(w, e.direction)) {
		if p.Annotations[reasons.Annotation] == "" {
			continue // none of its parts has a reason
		}
		for _, x := range s.partsOf(p) {
			if x.direction == e.direction && x.reason != (reasons.Reason{}) {
				e.decisions = append(e.decisions, decision{s.universe.Access(s.setOf(x), e.subject, e.direction), x.reason})
			}
		}
	}
}

func (e *end) rulingsFor(peer *effect.Party) []policy.Ruling {
	if e.rulings[peer] == nil {
		e.rulings[peer] = e.access.Rulings(peer)
	}
	return e.rulings[peer]
}

// allowed returns the ports that the policies allow for a peer.
func (e *end) allowed(peer *effect.Party) portset.Set { return effect.AllowedBy(e.rulingsFor(peer)) }

// granted returns the ports that the Allow rules of an access decide.
func granted(a *effect.Access, peer *effect.Party) (out portset.Set) {
	for _, rulings := range a.ByFamily(peer) {
		for _, r := range rulings {
			if r.Allow && r.Policy != nil {
				out = out.Or(r.Ports)
			}
		}
	}
	return out
}

func (e *end) deniesNothing() bool {
	denies := func(r policy.Ruling) bool { return !r.Allow && len(r.Ports) > 0 }
	return !slices.ContainsFunc(e.peers, func(p *effect.Party) bool { return slices.ContainsFunc(e.rulingsFor(p), denies) })
}

// passesOutside reports whether the end lets a connection with some outside host pass.
func (e *end) passesOutside() bool {
	return e.unenforced() != "" || slices.ContainsFunc(e.peers, func(p *effect.Party) bool {
		isOutside := p.Kind == effect.World || p.Kind == effect.Block || p.Kind == effect.Name || p.Kind == effect.Overlap
		return isOutside && len(e.allowed(p)) > 0
	})
}

// unenforced returns why the end lets pass what its policies deny, or "".
func (e *end) unenforced() string {
	w := e.subject.Workload
	if p := e.survey.Protection[w.Service]; p.Status == api.ProtectionNone {
		return "a workload has no rules: " + p.Reason
	}
	if mode := e.survey.State.Modes.ModeOf(resolve.PodPeer(w)); mode != policy.Enforce {
		return "mode " + mode.String() + " blocks nothing"
	}
	return ""
}

// classify divides the ports that a ruling allows for a peer by what explains them. The first explanation counts.
func (e *end) classify(peer *effect.Party, r policy.Ruling) (out []share) {
	e.prepare()
	rest := r.Ports
	take := func(why explanation, ports portset.Set) {
		ports = rest.And(ports)
		if len(ports) > 0 {
			out = append(out, share{why, ports})
			rest = rest.Without(ports)
		}
	}

	take(explanation{class: api.ClassImplicit}, e.implicit.Allowed(peer))
	for _, u := range e.traffic.byName[peer.Name] {
		take(u.explanation(), u.port)
	}
	if len(rest) == 0 {
		return out
	}

	for _, d := range e.decisions {
		take(explanation{api.ClassDecided, reasonText(d.reason)}, granted(d.access, peer))
	}
	// The generator knows how an observed call moves between replicas, nodes and dynamic ports.
	take(explanation{class: api.ClassUsed}, granted(e.generated, peer))

	switch {
	case e.isKept(r.Policy):
		take(explanation{api.ClassDecided, "answered: keep"}, rest)
	case r.Policy == nil:
		take(explanation{api.ClassExcess, "no policy isolates it"}, rest)
	case !r.Policy.Rules(e.direction)[r.Index].Expires.IsZero():
		take(explanation{api.ClassDecided, "the rule expires"}, rest)
	default:
		take(explanation{class: api.ClassExcess}, rest)
	}
	return out
}

// isKept reports whether the user has chosen to keep a policy, or for nil, a direction that is not isolated. The answer
// for a service does not cover the policies of a whole namespace or cluster.
func (e *end) isKept(p *policy.Policy) bool {
	if p == nil {
		return e.kept
	}
	_, forAll := SelectsAll(p)
	return e.survey.answers[PolicyQuestion(p.Key())] == Keep || (e.kept && !forAll)
}

func reasonText(r reasons.Reason) string {
	basis := r.Basis
	if basis == api.BasisWider {
		basis = "answered"
	}
	return strings.TrimSuffix(basis+": "+r.Name, ": ")
}
