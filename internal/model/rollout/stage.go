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
		}
	}
}
