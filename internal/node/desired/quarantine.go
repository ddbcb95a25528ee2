package desired

import (
	"cmp"
	"maps"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A quarantined workload can reach only its node and its resolvers, whatever the mode of its service.

// quarantines maps workload IDs to the policies that replace theirs. It is immutable.
type quarantines map[string]*policy.Set

// QuarantineSet returns the policies of a quarantine. why appears in alerts and explanations.
func QuarantineSet(namespace, why string) (*policy.Set, error) {
	node, dns := policy.Peer{Network: "node"}, policy.Peer{Network: "dns"}
	return policy.NewSet(policy.Policy{Kind: policy.KindPolicy, Namespace: namespace, Name: "quarantine", Spec: policy.Spec{
		Reason:      why,
		PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeIngress, networkingv1.PolicyTypeEgress},
		Ingress:     []policy.Rule{{Peers: []policy.Peer{node}}},
		Egress:      []policy.Rule{{Peers: []policy.Peer{node, dns}}},
	}})
}

// isolation returns the policies that replace those of a workload, or nil. An unidentified workload is isolated only
// while its labels could put it under an enforced policy.
func (s *Snapshot) isolation(id string) *policy.Set {
	if set := s.Quarantines[id]; set != nil {
		return set
	}
	if set := s.unidentified[id]; set != nil && s.Policies.Set.Len() > 0 && s.Modes.enforcesIn(set.Policies()[0].Namespace) {
		return set
	}
	return nil
}

// SetOf returns the policies that a workload's rules are made of.
func (s *Snapshot) SetOf(id string) *policy.Set {
	return cmp.Or(s.isolation(id), s.Policies.Set)
}

// QuarantinedPeer returns the set of a peer in quarantine, else nil.
func (s *Snapshot) QuarantinedPeer(p identity.Peer) *policy.Set {
	if p.Kind == identity.Pod && p.Workload != nil {
		return s.isolation(p.Workload.ID)
	}
	return nil
}

// Decide evaluates a connection, including quarantines.
func (s *Snapshot) Decide(view *identity.View, set *policy.Set, c policy.Connection) policy.Decision {
	return s.QuarantinedDecision(view, c, set.Evaluate(view, c))
}

// QuarantinedDecision overrides the decision at each quarantined end.
func (s *Snapshot) QuarantinedDecision(view *identity.View, c policy.Connection, out policy.Decision) policy.Decision {
	if q := s.QuarantinedPeer(c.Client); q != nil {
		out.Egress = q.EvaluateSide(view, c, policy.Egress)
	}
	if q := s.QuarantinedPeer(c.Server); q != nil {
		out.Ingress = q.EvaluateSide(view, c, policy.Ingress)
	}
	out.Verdict = min(out.Egress.Verdict, out.Ingress.Verdict)
	return out
}

// ModeOf is the mode that a peer's rules have.
func (s *Snapshot) ModeOf(p identity.Peer) policy.Mode {
	if s.QuarantinedPeer(p) != nil {
		return policy.Enforce
	}
	return s.Modes.ModeOf(p)
}

// Quarantine sets the quarantine of a workload, or ends it if set is nil. The caller reconciles the workload.
func (st *State) Quarantine(id string, set *policy.Set) {
	st.swapSnapshot(func(s *Snapshot) { s.Quarantines = s.Quarantines.with(id, set) })
}

// SetUnidentified is like Quarantine, for a workload whose labels are not known yet.
func (st *State) SetUnidentified(id string, set *policy.Set) {
	if st.Snapshot().unidentified[id] != set {
		st.swapSnapshot(func(s *Snapshot) { s.unidentified = s.unidentified.with(id, set) })
	}
}

func (q quarantines) with(id string, set *policy.Set) quarantines {
	next := quarantines{}
	maps.Copy(next, q)
	if next[id] = set; set == nil {
		delete(next, id)
	}
	return next
}

// Enforces reports whether the rules of a workload are in enforce mode.
func (s *Snapshot) Enforces(w *identity.Workload) bool {
	return s.ModeOf(identity.Peer{Kind: identity.Pod, Workload: w}) == policy.Enforce
}
