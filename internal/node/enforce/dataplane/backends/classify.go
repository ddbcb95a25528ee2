package backends

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/conntrack"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// evaluator evaluates one client's egress policy.
type evaluator struct {
	set    *policy.Set
	view   *identity.View
	client *identity.Workload
	names  func(netip.Addr) []string // the DNS names by which the client knows an address
}

func (e evaluator) connection(key identity.VIPKey) policy.Connection {
	return policy.Connection{
		Client:   identity.Peer{Kind: identity.Pod, Workload: e.client},
		Server:   e.view.Peer(key.Addr),
		Protocol: key.Protocol,
		Port:     key.Port,
		Names:    e.names(key.Addr),
	}
}

func (e evaluator) allowsPort(key identity.VIPKey) bool {
	return e.set.EvaluateSide(e.view, e.connection(key), policy.Egress).Verdict == policy.Allow
}

// classify evaluates the client's open connections to Services. draining are the Service ports that policy denies, but
// that still have a connection to an allowed backend. denied are the connections to denied backends that the workload's
// own rules would not stop, because their Service port is allowed or draining.
func (e evaluator) classify(open []conntrack.Connection) (draining []identity.VIPKey, denied []conntrack.Connection) {
	byPort := map[identity.VIPKey]map[netip.AddrPort][]conntrack.Connection{}
	for _, c := range open {
		key := identity.VIPKey{Addr: c.Dialed.Addr(), Protocol: identity.Protocol(c.Protocol), Port: c.Dialed.Port()}
		if byPort[key] == nil {
			byPort[key] = map[netip.AddrPort][]conntrack.Connection{}
		}
		byPort[key][c.Backend] = append(byPort[key][c.Backend], c)
	}
	for key, backends := range byPort {
		portAllowed := e.allowsPort(key)
		anyAllowed := false
		var toDenied []conntrack.Connection
		for backend, list := range backends {
			if e.set.EvaluateTranslated(e.view, e.connection(key), backend).Verdict == policy.Allow {
				anyAllowed = true
			} else if !portAllowed || e.isKnownBackend(key, backend.Addr()) {
				toDenied = append(toDenied, list...)
			}
		}
		if !portAllowed && anyAllowed {
			draining = append(draining, key)
		}
		if portAllowed || anyAllowed {
			denied = append(denied, toDenied...)
		}
	}
	return draining, denied
}

// isKnownBackend reports whether the address a is a known workload behind a Service port, so that the policy for that
// workload decides the connection. It returns false for a pod that this node does not know yet. It also returns false
// for a port that leads to no pods, such as one that no known Service has; only rules by address can allow those.
func (e evaluator) isKnownBackend(key identity.VIPKey, a netip.Addr) bool {
	backends := e.view.Backends(key)
	selects := false
	if empty := e.view.EmptyPort(key); empty != nil {
		backends = slices.Concat(backends, empty.Former)
		// A restart of the daemon forgets the former backends, but a selector still shows that the port leads to pods.
		selects = len(empty.Service.Selector) > 0
	}
	leadsToPods := selects || len(backends) > 0
	if leadsToPods && e.view.Owner(a) != nil {
		return true
	}
	return slices.ContainsFunc(backends, func(b identity.Backend) bool {
		return b.Workload.HostNetwork && slices.Contains(b.Workload.Addrs, a)
	})
}
