package rollout

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// loadAttacks reads the alerts that indicate an attack, and those that share their IDs, if any call awaits a decision.
func (f *Facts) loadAttacks(ctx context.Context, c Source) error {
	if len(f.Review.Denied)+len(f.Review.Alerted)+len(f.Review.Lookups)+len(f.undecided()) == 0 {
		return nil
	}
	list, err := alertsOf(ctx, c, "")
	ids := map[string]bool{}
	for _, a := range list {
		ids[a.ID] = ids[a.ID] || isAttack(&a)
		if a.Details.Sweep {
			f.sweeps = append(f.sweeps, a)
		}
		if a.Details.Cause != "" {
			f.outages = append(f.outages, a)
		}
	}
	f.attacks = slices.DeleteFunc(list, func(a alert.Alert) bool { return !ids[a.ID] })
	return err
}

// isAttack reports whether an alert indicates an attack. Calls that a change has cut off are none.
func isAttack(a *alert.Alert) bool {
	return a.Severity.AtLeast(alert.High) && a.Technique != "" && a.Details.Cause == ""
}

// attackOf returns the ID of the attack that a call belongs to, or "". Its alert lists the call, or the client first made
// the call during the attack.
func (f *Facts) attackOf(e api.Edge) string {
	if f.isCutOff(e) {
		return ""
	}
	for _, a := range f.attacks {
		isOwn := a.Client.Service == e.Client && e.Client != policy.NetworkWorld || a.Client.Addr.String() == e.Client
		began := beganDuring(&a, e)
		if e.Protocol == api.ProtocolLookup { // it has no times
			began = a.Server.Name == e.Server || a.Server.Name == "" && (a.Kind == alert.DeniedLookup || a.Kind == alert.DNSTunnel)
		}
		if isOwn && began && isAttack(&a) || listsCall(&a, e) {
			return cmp.Or(a.Details.ClientID, a.ID)
		}
	}
	return ""
}

func listsCall(a *alert.Alert, e api.Edge) bool {
	return slices.ContainsFunc(a.Details.Edges, func(x alert.Edge) bool { return isCall(a, x, e) })
}

// isCall reports whether the edge of an alert describes a call.
func isCall(a *alert.Alert, x alert.Edge, e api.Edge) bool {
	isOutsideClient := slices.ContainsFunc(x.Clients.List(), func(addr netip.Addr) bool { return addr.String() == e.Client })
	sameClient := cmp.Or(x.Client, a.Client.Service) == e.Client || isOutsideClient
	sameServer := x.Server == e.Server || x.Name != "" && (x.Name == e.Server || slices.Contains(e.Names, x.Name))
	return sameClient && sameServer && x.Protocol.String() == e.Protocol && x.Port == e.Port
}

// belongsToAttack reports whether a call is part of an attack, or comes from a program that was not in the image, or
// from a service in quarantine.
func (f *Facts) belongsToAttack(e api.Edge) bool {
	isForeign := e.Process != nil && e.Process.NotInImage != ""
	isQuarantined := slices.ContainsFunc(f.Graph.Nodes, func(n api.GraphNode) bool { return n.Quarantined > 0 && n.Name == e.Client })
	return isForeign || isQuarantined && !f.isCutOff(e) || f.attackOf(e) != ""
}

// allowOrDeny returns the commands that decide a call. For an attack, the one that allows it does not come first.
func (f *Facts) allowOrDeny(e api.Edge, allow, deny Suggestion) Remedies {
	if f.belongsToAttack(e) {
		return remedies(deny, allow)
	}
	return remedies(allow, deny)
}

// allowAsTeam is like allowOrDeny for a team, which cannot record a refusal.
func (f *Facts) allowAsTeam(e api.Edge, allow Suggestion) Remedies {
	if id := f.attackOf(e); id != "" {
		return remedies(f.Suggest(advice.Inspect, command.ShowAlert(id)), allow)
	}
	return remedies(allow)
}
