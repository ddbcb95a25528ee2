package doctorcmd

import (
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
)

// otherEngines reports the other programs that enforce NetworkPolicies on a node.
func (d *doctor) otherEngines(engines []api.OtherEngine) {
	for _, e := range engines {
		if e.Policies == 0 {
			d.report(checkOK, "engines", "", "%s, but the cluster has no NetworkPolicy", apirow.OtherEngineText(e))
		} else {
			d.report(checkWarn, "engines", apirow.OtherEngineRemedy(e), "%s (found %s)", apirow.OtherEngineText(e), e.Evidence)
		}
	}
}
