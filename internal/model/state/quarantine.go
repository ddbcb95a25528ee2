package state

import (
	"cmp"
	"maps"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A quarantine only subtracts: a call passes if both the workload's policies and the quarantine's set allow it, whatever
// the mode of its service. That set allows no egress, and ingress only from the node. Rules are therefore compiled from
// the set alone, so that they depend on no peer, and [State.Confine] removes what the policies deny to the node.

// Quarantines maps workload IDs to the sets that confine them. It is immutable.
type Quarantines map[string]*policy.Set

// QuarantineSet returns the set of a quarantine. why appears in alerts and explanations.
func QuarantineSet(namespace, why string) (*policy.Set, error) {
	return quarantineSet(namespace, why, "")
}

// predicateKey is the annotation in which an isolating policy has its reason without a subject; see [QuarantinePredicate].
const predicateKey = "predicate"

func quarantineSet(namespace, why, predicate string) (*policy.Set, error) {
	// Only a Deny ends the built-in rule for DNS, and only the admin tier governs a workload's calls to its own Service.
	noEgress := policy.Policy{Kind: policy.KindClusterNetworkPolicy, Name: directory.QuarantinePolicy, Spec: policy.Spec{
		Reason: why,
		Tier:   policy.AdminTier,
		Egress: []policy.Rule{{Action: policy.ActionDeny}},
	}}
	isolation := isolating(namespace, why, predicate)
	isolation.Spec.Lookups = &policy.Lookups{}
	return policy.NewSet(noEgress, isolation)
}

// UnidentifiedSet is like QuarantineSet for a workload whose policies are unknown, because its labels are. It can reach
// its node and its resolvers, so that it can start. source is what will report the labels.
func UnidentifiedSet(namespace, source string) (*policy.Set, error) {
	predicate := "is isolated until " + source + " reports its labels"
	p := isolating(namespace, "it "+predicate, predicate)
	p.Spec.Egress = []policy.Rule{{Peers: []policy.Peer{{Network: policy.NetworkNode}, {Network: policy.NetworkDNS}}}}
	return policy.NewSet(p)
}

// isolating returns a policy that isolates both directions, and admits the node.
func isolating(namespace, why, predicate string) policy.Policy {
	p := policy.Policy{Kind: policy.KindPolicy, Namespace: namespace, Name: directory.QuarantinePolicy, Spec: policy.Spec{
		Reason:      why,
		PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeIngress, networkingv1.PolicyTypeEgress},
		Ingress:     []policy.Rule{{Peers: []policy.Peer{{Network: policy.NetworkNode}}}},
	}}
	p.Annotations = map[string]string{predicateKey: predicate}
	return p
}

// Confine returns the sides of a workload, given those compiled from [State.SetOf].
//
// While the built-in rule for the node applies, the policies' own sides allow its addresses too, and the node filter
// applies allowNode: false. Only if the configuration has removed that rule can they allow less than a quarantine.
func (s *State) Confine(w *identity.Workload, sides policy.Sides) policy.Sides {
	if s.isolation(w.ID) == nil || !s.View.NoNode {
		return sides
	}
	ingress := s.Policies.Set.End(s.View, w, policy.Ingress)
	var entries []policy.Entry
	for _, a := range s.View.NodeOf(w) {
		for _, r := range ingress.Rulings(s.View.Peer(a), nil) {
			if r.Allow {
				entries = append(entries, EntriesOf(a, r.Ports, r.Rule)...)
			}
		}
	}
	sides.Ingress.Entries = policy.ListOf(entries...)
	return sides
}

// confined returns the decision at one end of a connection, given that of its policies.
func (s *State) confined(view *identity.View, c policy.Connection, dir policy.Direction, d policy.SideDecision) policy.SideDecision {
	end := c.Client
	if dir == policy.Ingress {
		end = c.Server
	}
	set := s.QuarantinedPeer(end)
	if set == nil {
		return s.refusing(c, dir, d)
	}
	own := set.EvaluateSide(view, c, dir)
	awaitsLabels := s.QuarantineOf(end.Workload) == nil
	if own.Verdict == policy.Deny || awaitsLabels && dir == policy.Egress {
		return own
	}
	return d
}

// QuarantineOf returns the set of the quarantine that a user or a response has put a workload in, or nil.
func (s *State) QuarantineOf(w *identity.Workload) *policy.Set {
	return cmp.Or(s.Ordered.setOf(w), s.Quarantines[w.ID])
}

// HasQuarantines reports whether a user or a response has set any.
func (s *State) HasQuarantines() bool { return s.Ordered != nil || len(s.Quarantines) > 0 }

// isolation returns the set that confines a workload, or nil. An unidentified workload is isolated only
// while its labels could put it under an enforced policy.
func (s *State) isolation(id string) *policy.Set {
	if s.Ordered != nil && s.View != nil { // a stored state may have no view
		if set := s.Ordered.setOf(s.View.Workload(id)); set != nil {
			return set
		}
	}
	if set := s.Quarantines[id]; set != nil {
		return set
	}
	set := s.Unidentified[id]
	if set == nil || s.Policies.Set.Len() == 0 {
		return nil
	}
	if namespace := set.Policies()[0].Namespace; s.Modes.enforcesIn(namespace) {
		return set
	}
	return nil
}

// SetOf returns the policies that a workload's rules are compiled from; see [State.Confine].
func (s *State) SetOf(id string) *policy.Set {
	return cmp.Or(s.isolation(id), s.Policies.Set)
}

// QuarantinedPeer returns the set of a peer in quarantine, else nil.
func (s *State) QuarantinedPeer(p identity.Peer) *policy.Set {
	if p.Kind == identity.Pod && p.Workload != nil {
		return cmp.Or(s.Ordered.setOf(p.Workload), s.isolation(p.Workload.ID)) // a stand-in is not in the view
	}
	return nil
}

// With returns a copy with the quarantine of a workload, or without it if set is nil.
func (q Quarantines) With(id string, set *policy.Set) Quarantines {
	next := Quarantines{}
	maps.Copy(next, q)
	if set == nil {
		delete(next, id)
	} else {
		next[id] = set
	}
	return next
}
