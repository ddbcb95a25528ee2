package rollout

import (
	"cmp"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// sweepSlack covers the last attempts of a sweep, which the copy of its alert on another node may lack.
const sweepSlack = 10 * time.Second

// sweepOf returns the ID of the alert about the sweep that began an undecided edge, or "".
func (f *Facts) sweepOf(e api.HeldEdge) string {
	if e.Decided != nil || !strings.Contains(e.Server, "/") {
		return ""
	}
	for _, a := range f.sweeps {
		if a.Client.Service == e.Client && !e.First.Before(a.First) && e.First.Sub(a.Last) <= sweepSlack {
			return cmp.Or(a.Details.ClientID, a.ID)
		}
	}
	return ""
}
