package state

import (
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// MaxReported limits the entries of one kind in a list of warnings.
const MaxReported = 100

// State is everything that decides about a connection at one moment.
type State struct {
	Policies     *Policies
	Modes        *Modes
	Quarantines  Quarantines // by responses
	Ordered      *Ordered    // the quarantines that users have set; nil if there are none
	Unidentified Quarantines // workloads whose labels are not known yet
	Unreadable   []Unreadable
	View         *identity.View
	Generation   uint64 // of the last committed change

	withoutRules map[string]bool // by workload ID; see [Table]
	silentNodes  map[string]bool // see [State.WithSilent]
}

// At returns the state with another view of the identities.
func (s *State) At(view *identity.View) *State {
	if view == s.View {
		return s
	}
	next := *s
	next.View = view
	return &next
}

// With returns the state with other policies and modes.
func (s *State) With(policies *Policies, modes *Modes) *State {
	next := *s
	next.Policies = policies
	next.Modes = modes.Under(policies)
	return &next
}

// WithSet returns the state in which set has the active policies, with unchanged modes.
// It is valid only for evaluating connections.
func (s *State) WithSet(set *policy.Set) *State {
	if set == s.Policies.Set {
		return s
	}
	policies := *s.Policies
	policies.Set = set
	policies.permanent = nil
	next := *s
	next.Policies = &policies
	return &next
}

// Permanent returns the state without the rules that are still to expire, or s itself if there are none. It is valid only
// for evaluating connections.
func (s *State) Permanent() *State {
	if s.Policies.permanent == nil {
		return s
	}
	return s.WithSet(s.Policies.permanent)
}

// WithoutQuarantines returns the state in which every workload has its policies and the mode of its service.
func (s *State) WithoutQuarantines() *State {
	next := *s
	next.Quarantines = nil
	next.Ordered = nil
	next.Unidentified = nil
	return &next
}

// Emergency reports whether the emergency switch is on.
func (s *State) Emergency() bool { return s.Modes.Emergency() }

// ModeOf returns the mode of a peer's rules. A quarantine is always enforced.
func (s *State) ModeOf(p identity.Peer) policy.Mode {
	if p.Workload != nil && s.withoutRules[p.Workload.ID] {
		return policy.Learn
	}
	if s.QuarantinedPeer(p) != nil {
		return policy.Enforce
	}
	return s.Modes.ModeOf(p)
}

// Enforces reports whether the rules of a workload are in enforce mode.
func (s *State) Enforces(w *identity.Workload) bool {
	return s.ModeOf(identity.Peer{Kind: identity.Pod, Workload: w}) == policy.Enforce
}
