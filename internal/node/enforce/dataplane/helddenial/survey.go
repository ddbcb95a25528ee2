package helddenial

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Survey has what some nodes reported about their active rules.
type Survey struct {
	Asked   time.Time               // before the first request; it must have covered the peers of all earlier denials
	Reports map[string]state.Report // by node; one that is not a member of the cluster has none
}

// Releases reports whether the peer of a denial enforces a state, or will never do so. The survey may be nil.
func (sv *Survey) Releases(s *state.State, d Denial, digest state.Digest) bool {
	// An earlier report may show equal rules that the peer has since replaced.
	if sv == nil || d.since.IsZero() || !sv.Asked.After(d.since) {
		return false
	}

	report := sv.Reports[state.NodeOf(s.View, d.Peer)]
	rules, attached := report.Workloads[state.RulesKey(d.Peer)]
	if !attached {
		return report.Missing == "" && !report.Starting // the peer has ended, or no daemon manages it
	}

	// If s reverts a change that the peer is still applying, its rules are equal, but it is about to rely on this end.
	current := rules.Problem == "" && !rules.Superseded
	return current && rules.Mode == policy.Enforce && rules.Policies == digest.Of(s.SetOf(d.Peer.ID), d.Peer)
}
