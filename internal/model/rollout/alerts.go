package rollout

import (
	"cmp"
	"context"
	"encoding/json"
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// alertsOf returns the alerts of a kind that have details.
func alertsOf(ctx context.Context, c Source, kind alert.Kind) (out []alert.Alert, _ error) {
	list, err := c.Alerts(ctx, string(kind), 0)
	for _, raw := range list {
		var a alert.Alert
		if err := json.Unmarshal(raw, &a); err != nil {
			return nil, err
		}
		if a.Details != nil {
			out = append(out, a)
		}
	}
	return out, err
}

// loadDropped reads the denials that are neither acknowledged nor muted, if a service may be enforced next, or a denied
// address may have a name.
func (f *Facts) loadDropped(ctx context.Context, c Source) error {
	mayEnforce := slices.ContainsFunc(f.Modes, func(m api.ServiceMode) bool { return m.Mode == alertMode })
	if !mayEnforce && !slices.ContainsFunc(f.Review.Denied, isBareAddress) {
		return nil
	}
	list, err := alertsOf(ctx, c, alert.DeniedBy)
	f.dropped = slices.DeleteFunc(list, func(a alert.Alert) bool { return !a.Details.Acked.IsZero() || a.Details.Muted.After(time.Now()) })
	f.markMissedNames()
	return err
}

func isBareAddress(e api.HeldEdge) bool {
	_, err := netip.ParseAddr(e.Server)
	return err == nil && len(e.Names) == 0
}

// alertOfMissedName returns the ID of an alert which says that the client of a call may have looked up its address while no
// daemon read the responses, or "". A rule for that address would not follow the name.
func (f *Facts) alertOfMissedName(call api.HeldEdge) string {
	for _, a := range f.dropped {
		for _, e := range a.Details.Edges {
			missed := api.Edge{Client: cmp.Or(e.Client, a.Client.Service), Server: e.Server, Protocol: e.Protocol.String(), Port: e.Port}
			if e.NameMissed && isBareAddress(call) && SameEdge(call.Edge, missed) {
				return a.ID
			}
		}
	}
	return ""
}

// markMissedNames adds to the reason of each such call in review that its name may be unknown.
func (f *Facts) markMissedNames() {
	for _, list := range [][]api.HeldEdge{f.Review.Held, f.Review.Alerted, f.Review.Denied} {
		for i, e := range list {
			if f.alertOfMissedName(e) != "" {
				list[i].Reason += "; the client may have looked this address up while the daemon was down, so its name is not known"
			}
		}
	}
}

// openAlerts returns a blocker for each open alert about packets from or to a service that only mode alert lets pass, and
// that no preview has.
func (f *Facts) openAlerts(service string) (out []Blocker) {
	for _, a := range f.dropped {
		for _, e := range a.Details.Edges {
			client := cmp.Or(e.Client, a.Client.Service)
			if e.Verdict == policy.Alert && e.Passed.IsZero() && (client == service || e.Server == service) && f.isOnlyInAlert(client, e) {
				b := because(Sayf("an alert is open: %s; see: %s", e.Reason, f.Suggest(advice.Inspect, command.ShowAlert(a.ID)).unlisted()))
				b.Risk, b.Remedies = RiskBreaks, remedies(f.Suggest(advice.Record, command.AckAlert(a.ID)))
				out = append(out, b)
			}
		}
	}
	return out
}

// isOnlyInAlert reports whether the learned calls lack what an edge of an alert describes. A UDP reply has no port, and is
// no call. A call to an address whose DNS response has expired is learned under its name, which the policy allows.
func (f *Facts) isOnlyInAlert(client string, e alert.Edge) bool {
	if _, err := netip.ParseAddr(e.Server); err != nil || e.Name != "" || e.Protocol == identity.AnyProtocol {
		return e.Protocol == identity.AnyProtocol
	}
	return !slices.ContainsFunc(slices.Concat(f.Review.Held, f.Review.Alerted, f.Review.Denied), func(h api.HeldEdge) bool {
		return h.Client == client && h.Protocol == e.Protocol.String() && h.Port == e.Port
	})
}
