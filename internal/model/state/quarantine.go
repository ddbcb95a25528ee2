package state

import (
	"cmp"
	"maps"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A quarantined workload can reach only its node and its resolvers, whatever the mode of its service.

// Quarantines maps workload IDs to the policies that replace theirs. It is immutable.
type Quarantines map[string]*policy.Set

// QuarantineSet returns the policies of a quarantine. why appears in alerts and explanations.
func QuarantineSet(namespace, why string) (*policy.Set, error) {
	node := policy.Peer{Network: "node"}
	dns := policy.Peer{Network: "dns"}
	return policy.NewSet(policy.Policy{Kind: policy.KindPolicy, Namespace: namespace, Name: "quarantine", Spec: policy.Spec{
		Reason:      why,
		PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeIngress, networkingv1.PolicyTypeEgress},
		Ingress:     []policy.Rule{{Peers: []policy.Peer{node}}},
		Egress:      []policy.Rule{{Peers: []policy.Peer{node, dns}}},
	}})
}

// isolation returns the policies that replace those of a workload, or nil. An unidentified workload is isolated only
// while its labels could put it under an enforced policy.
func (s *State) isolation(id string) *policy.Set {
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

// SetOf returns the policies that a workload's rules are made of.
func (s *State) SetOf(id string) *policy.Set {
	return cmp.Or(s.isolation(id), s.Policies.Set)
}

// QuarantinedPeer returns the set of a peer in quarantine, else nil.
func (s *State) QuarantinedPeer(p identity.Peer) *policy.Set {
	if p.Kind == identity.Pod && p.Workload != nil {
		return s.isolation(p.Workload.ID)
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
