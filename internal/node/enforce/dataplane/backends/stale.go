package backends

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// deniedBackends returns the denied backends of the client's egress, followed by the denied stale backends. A stale
// backend is an address that has left its Service, but to which the proxy may still send connections. It is denied if the
// client may not reach the current owner of the address.
func (e evaluator) deniedBackends(egress policy.Side) []policy.DeniedBackend {
	if !egress.Judged() {
		return egress.DeniedBackends
	}
	out := slices.Clip(egress.DeniedBackends)
	for _, s := range e.view.StaleBackends() {
		if !mayCall(egress, s.Service) || slices.Contains(e.client.Addrs, s.Addr) {
			continue
		}
		backend := netip.AddrPortFrom(s.Addr, s.Former.Port)
		if e.set.EvaluateTranslated(e.view, e.connection(s.Service), backend).Verdict != policy.Allow {
			out = append(out, policy.DeniedBackend{Service: s.Service, Backend: backend})
		}
	}
	return out
}

// mayCall reports whether an egress side may allow a Service port. It ignores denials, and costs less than an evaluation.
func mayCall(egress policy.Side, key identity.VIPKey) bool {
	covers := func(e policy.Entry) bool { return e.Covers(key.Protocol, key.Port) }
	for e := range egress.Entries.Around(key.Addr) {
		if covers(e) {
			return true
		}
	}
	return !egress.Isolated || slices.ContainsFunc(egress.Entries.At(key.Addr), covers)
}
