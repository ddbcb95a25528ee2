package rollout

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

// SetStages sets the stage of each service, as a run would assess it.
func SetStages(modes []api.ServiceMode, policies *state.Policies, view *identity.View, now time.Time) {
	var f Facts
	refs := policies.Refs()
	for i, row := range policies.Rows(view, now) {
		parsed := policies.ByRef[refs[i]].Policy
		f.add(row, &parsed)
	}
	for i, m := range modes {
		if m.Service != "*" {
			stage, _ := f.stage(m, &Options{})
			modes[i].Stage = string(stage)
			if stage == Enforced && hasGap(m) {
				modes[i].Stage = api.ProtectionOpen
			}
		}
	}
}

// IsEnforced reports whether a summary counts a service as enforced, as [Service.Protected] does in a run.
func IsEnforced(m api.ServiceMode) bool {
	isLastStage := m.Stage == string(Enforced)
	if m.Stage == "" { // the daemon is older
		isLastStage = m.Mode == enforceMode && len(m.Isolated) > 0
	}
	return isLastStage && inactive(m) == nil
}

// hasGap reports whether a service does not count as enforced, although its nodes have confirmed its rules.
func hasGap(m api.ServiceMode) bool {
	return m.Restrictions != nil && m.Restrictions.Gap != "" && !state.InDoubt(m.Protection)
}
