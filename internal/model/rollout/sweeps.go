package rollout

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
)

// sweepSlack covers the last attempts of a sweep, which the copy of its alert on another node may lack.
const sweepSlack = 10 * time.Second

// loadSweeps reads the alerts about sweeps, whose denials are shown as one.
func (f *Facts) loadSweeps(ctx context.Context, c Source) error {
	if len(f.Review.Denied)+len(f.Review.Alerted) == 0 {
		return nil
	}
	list, err := alertsOf(ctx, c, alert.PortScan)
	f.sweeps = slices.DeleteFunc(list, func(a alert.Alert) bool { return !a.Details.Sweep })
	return err
}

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
