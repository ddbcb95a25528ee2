package explain

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// BackendsNote describes the backends of the Service that c is addressed to, and marks those that policy denies.
func BackendsNote(view *identity.View, c policy.Connection, backends []policy.BackendDecision) string {
	to := c.Destination(view)
	service := to.Service
	path := pathNote(c, to)
	if len(backends) == 0 {
		return fmt.Sprintf("%sservice %s has no known workload behind %s", path, service, portName(c))
	}
	var names []string
	allowed := 0
	for _, b := range backends {
		c.Port = b.Port
		name := NameOf(b.Server) + " " + portName(c)
		if w := b.Server.Workload; w != nil && w.Unready {
			name += " (not ready)"
		}
		switch {
		case b.Egress.Verdict != policy.Allow:
			name += " (egress denied)"
		case b.Ingress.Verdict != policy.Allow:
			name += " (ingress denied)"
		default:
			allowed++
		}
		names = append(names, name)
	}
	if allowed < len(backends) {
		service += fmt.Sprintf(", %d of %d backends allowed", allowed, len(backends))
	}
	note := fmt.Sprintf("%sbehind service %s: %s", path, service, strings.Join(names, ", "))
	partlyDenied := 0 < allowed && allowed < len(backends)
	return note + proxyNote(view, c, to, partlyDenied)
}

// proxyNote returns the suffix of the note that says how the Service's settings limit the choice of a backend.
func proxyNote(view *identity.View, c policy.Connection, to identity.Destination, partlyDenied bool) (note string) {
	name, _ := identity.ParseService(to.Service) // after an error, name is the zero value and KubeService returns nil
	s := view.KubeService(name)
	if s == nil || to.Path == identity.ViaHostPort {
		return ""
	}
	if s.InternalLocal && c.Client.Workload != nil && slices.Contains(s.ClusterIPs, to.Addr) {
		node := view.NodeNameOf(c.Client.Workload)
		note = fmt.Sprintf("; with internalTrafficPolicy Local, only the backends on node %s receive this client", node)
		mayBeLocal := func(b identity.Backend) bool { return !b.Known() || view.NodeNameOf(b.Workload) == node }
		if !slices.ContainsFunc(to.Backends, mayBeLocal) {
			note += ", and it has none, so the proxy drops the connection"
		}
	}
	if s.Affinity && partlyDenied {
		note += "; with sessionAffinity ClientIP, a client that is sent to a denied backend stays there " +
			"and all its connections fail, so allow all backends"
	} else if w := c.Client.Workload; partlyDenied && w != nil && w.BypassesNode {
		note += "; with a BPF datapath, each connection that is sent to a denied backend fails"
	}
	return note
}

// pathNote returns the prefix of the note for a connection to a node port or host port, or "" for other connections.
func pathNote(c policy.Connection, to identity.Destination) string {
	switch {
	case to.Node == "":
		return ""
	case to.Remote && c.Client.Workload != nil:
		return fmt.Sprintf("%s is a %s of another node, so egress is decided by node %s and not by the backend; ", portName(c), to.Path, to.Node)
	}
	return fmt.Sprintf("%s is a %s of node %s; ", portName(c), to.Path, to.Node)
}

// representative replaces a Service address with a backend that has the same decision as the Service.
func representative(view *identity.View, set *policy.Set, c policy.Connection, d policy.Decision) policy.Connection {
	if c.Destination(view).Kind != identity.VIP || view.PeerFor(c.Client.Workload, c.Server).Kind == identity.Resolver {
		return c
	}
	backends := set.EvaluateBackends(view, c, nil)
	if len(backends) == 0 {
		return c
	}
	sameVerdicts := func(b policy.BackendDecision) bool {
		return b.Egress.Verdict == d.Egress.Verdict && b.Ingress.Verdict == d.Ingress.Verdict
	}
	i := max(0, slices.IndexFunc(backends, sameVerdicts)) // the first backend if none has the same verdicts
	c.Server = backends[i].Server
	c.Port = backends[i].Port
	return c
}
