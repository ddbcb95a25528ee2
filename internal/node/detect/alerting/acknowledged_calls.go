package alerting

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// acknowledgeCalls takes the blocked calls of some alerts out of the review, except for those that another open alert
// lists.
func (am *Manager) acknowledgeCalls(ctx context.Context, list []alert.Alert) {
	hasCalls := func(a alert.Alert) bool {
		return len(a.Details.Edges) > 0 && a.Verdict != policy.Allow || a.Kind == alert.PortScan
	}
	if !slices.ContainsFunc(list, hasCalls) {
		return
	}
	others := slices.DeleteFunc(am.alerts.List.List(), func(o alert.Alert) bool {
		isSame := func(a alert.Alert) bool { return a.ID == o.ID && a.First.Equal(o.First) }
		return !o.Details.Acked.IsZero() || slices.ContainsFunc(list, isSame)
	})

	am.observer.Acknowledge(ctx, func(e *flow.Edge) bool {
		listsIt := func(a alert.Alert) bool { return lists(&a, e) }
		if slices.ContainsFunc(list, listsIt) {
			return true
		}
		return slices.ContainsFunc(list, func(a alert.Alert) bool { return mayOmit(&a, e) }) && !slices.ContainsFunc(others, listsIt)
	})
}

// lists reports whether a learned edge is among those of an alert.
func lists(a *alert.Alert, e *flow.Edge) bool {
	return slices.ContainsFunc(a.Details.Edges, func(x alert.Edge) bool {
		if x.Protocol != e.Protocol || x.Port != e.Port {
			return false
		}
		_, err := netip.ParseAddr(x.Server)
		anyHost := e.Server == flow.End{} && err == nil
		return (anyHost || sameServer(e, x)) && isClient(a, x, e.Client)
	})
}

// mayOmit reports whether an alert has more edges than it lists, and a learned edge may be one of them.
func mayOmit(a *alert.Alert, e *flow.Edge) bool {
	if a.Details.More == 0 && a.Ports <= len(a.Details.Edges) || e.Last.Before(a.First) {
		return false
	}
	if a.Client.Service == policy.NetworkWorld && a.Kind != alert.PortScan { // it is about all outside clients of a server
		return e.Client.Kind == identity.World && e.Server.String() == a.Server.Service
	}
	return isClient(a, alert.Edge{}, e.Client)
}

// isClient reports whether the client of a learned edge is that of an alert's edge, or stands for it.
func isClient(a *alert.Alert, x alert.Edge, client flow.End) bool {
	if service := cmp.Or(x.Client, a.Client.Service); service != policy.NetworkWorld {
		return client.String() == service
	}
	isAnyHost := client == flow.End{}
	return isAnyHost || client.Kind == identity.World && (client.Addr == a.Client.Addr || slices.Contains(x.Clients.List(), client.Addr))
}
