package flow

import (
	"cmp"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/program"
)

// Thresholds for suspicious edges.
const (
	// scanPorts is the number of ports of one server at which a client looks like a scanner. The demo shops use fewer
	// than five.
	scanPorts = 15
	// probePorts is the number of closed ports within probeWindow at which a workload counts as probing. A service
	// whose dependencies are all down rarely tries more than three.
	probePorts  = 5
	probeWindow = 10 * time.Minute
	// probeLead is how long before a probing workload's first closed port its new edges are also held.
	probeLead = time.Minute
	// startupPeriod is how long a workload counts as starting. Its calls in that time are assumed
	// to be intended.
	startupPeriod = 30 * time.Second
	// settledAge is how long a client must have been observed before its first call to another
	// namespace or an outside host is suspicious.
	settledAge = 24 * time.Hour
	// platformClients is the number of client namespaces at which a server counts as shared infrastructure.
	platformClients = 3
)

// metadata is the set of addresses of cloud metadata servers, which give credentials to any local
// client. In order: AWS, Google, Azure and others; AWS over IPv6; AWS ECS; Alibaba.
var metadata = map[netip.Addr]bool{
	netip.MustParseAddr("169.254.169.254"): true,
	netip.MustParseAddr("fd00:ec2::254"):   true,
	netip.MustParseAddr("169.254.170.2"):   true,
	netip.MustParseAddr("100.100.100.200"): true,
}

// Probe is a workload that tried many closed ports.
type Probe struct {
	Client  Member
	Service identity.Service
	Server  End // one of the servers that it tried
	Ports   int // number of distinct (server, port) pairs
	First   time.Time
	Last    time.Time
}

// Holds returns the edges that need a user's decision, each with a reason, and the workloads that are probing. An
// attack during learning must not become policy, but legitimate rare traffic must. No edge is therefore held only for
// being rare or late: each rule needs several signs, such as how the server was called and what else the client did.
//
// An edge that passed only with a [Waiver] is held too. An edge that is held already stays held, whatever is seen later.
//
// The result depends only on the edges and the view, not on their order. v may be nil. Decisions matter only within a
// [Pool]; see [Edge.Allowed].
func Holds(edges []Edge, v *identity.View) (held map[Key]Hold, probes []Probe) {
	r := newReviewer(edges, v)
	held = make(map[Key]Hold)
	for i := range edges {
		e := &edges[i]
		if hold := r.hold(e); hold.Reason != "" {
			held[e.Key] = hold
		}
	}
	for _, p := range r.probes {
		probes = append(probes, *p)
	}
	slices.SortFunc(probes, func(a, b Probe) int { return a.Client.Compare(b.Client) })
	return held, probes
}

// hold returns the reason to hold an edge, or the zero value.
func (r *reviewer) hold(e *Edge) Hold {
	if reason := reviewAddr(e.Server); reason != "" {
		return Hold{Reason: reason}
	}
	if e.Count() == 0 {
		return Hold{}
	}
	if suspicion := r.suspicion(e); suspicion != "" {
		return Hold{Reason: suspicion}
	}
	if t := r.transfers[e.Key]; t != nil && t.accepted {
		return Hold{}
	}
	if e.waived() {
		return Hold{Reason: e.Waiver.Reason(), OnlyWaived: true}
	}
	return e.Hold() // an earlier hold stays
}

// suspicion returns why an edge that passed looks like an attack, or "". It applies the rules in order, starting with
// the clearest evidence.
func (r *reviewer) suspicion(e *Edge) string {
	if e.Client.Kind != identity.Pod || e.Client == e.Server {
		return ""
	}
	if why := e.Process.NotInImage; why != "" {
		return "it was made by a program that " + program.Why(why) + "; a denial also applies to the service's own programs"
	}
	if p := r.probing(e); p != nil {
		return fmt.Sprintf("%s first called it while probing %d closed ports, starting with %s",
			r.memberName(p), p.Ports, r.name(p.Server))
	}
	if n := r.scanned(e); n >= scanPorts {
		roundedDown := n / scanPorts * scanPorts
		return fmt.Sprintf("scan-like: %s called %d or more ports of %s", r.name(e.Client), roundedDown, r.name(e.Server))
	}
	if t := r.transfers[e.Key]; t != nil {
		if t.accepted && e.Decision.At.IsZero() {
			return "" // a further port of an accepted pool
		}
		return t.Reason()
	}
	if e.habitual() {
		return "" // it is used at start, or by several workloads
	}
	switch e.Server.Kind {
	case identity.Pod:
		if r.followsEndpoints(e) {
			return ""
		}
		return cmp.Or(r.directCall(e), r.otherNamespace(e), r.lateral(e))
	case identity.World:
		return cmp.Or(r.unnamedHost(e), r.firstOutside(e))
	}
	return ""
}

// scanned returns the number of ports of an edge's server that its client has called. If the server's end has reported
// this edge, only the ports that it has confirmed as open are counted. The other ports may still turn out to be closed,
// and a hold that was based on them could not be withdrawn.
func (r *reviewer) scanned(e *Edge) int {
	p := pair{e.Client, e.Server}
	if e.AtServer.Allowed > 0 {
		return r.ports[p] - r.unconfirmed[p]
	}
	return r.ports[p]
}

// followsEndpoints reports whether a controller called a pod directly, on a port that is behind a Service. A controller
// is a client that has called the API server since it started, such as an ingress controller or a scraper. Such calls are
// normal for it, because it reads the pods' addresses from the API server whenever a route or a target is added.
func (r *reviewer) followsEndpoints(e *Edge) bool {
	return r.habits[e.Client].controller && r.bypassesService(e)
}

// bypassesService reports whether an edge goes directly to a port that is behind a Service.
func (r *reviewer) bypassesService(e *Edge) bool {
	return len(e.VIPs.Items) == 0 && r.behindService[target{e.Server, e.Protocol, e.Port}]
}

// prefersServices reports whether a client normally calls pods through their Services. If the client has made neither
// kind of call regularly, the behavior of all clients together decides.
func (r *reviewer) prefersServices(client End) bool {
	h := r.habits[client]
	if h.viaService == 0 && h.direct == 0 {
		return r.all.viaService > r.all.direct
	}
	return h.viaService >= h.direct
}

// probing returns the probe that an edge belongs to. It returns nil if the edge predates the probe or another workload
// uses it too.
func (r *reviewer) probing(e *Edge) *Probe {
	var probe *Probe
	for _, client := range e.Clients.Items {
		p := r.probes[client.What]
		if p == nil || e.First.Before(p.First.Add(-probeLead)) {
			return nil
		}
		probe = cmp.Or(probe, p)
	}
	if e.Clients.More {
		return nil
	}
	return probe
}

// directCall returns the reason to hold a call that bypasses a Service and goes to a pod's own
// address, from a client that normally uses Services. Programs find such addresses by listing pods
// or by scanning.
func (r *reviewer) directCall(e *Edge) string {
	if e.AtClient.Allowed == 0 {
		return "" // only the client's end sees which address was dialled
	}
	if r.clustered[e.Server] && r.viaService[pair{e.Client, e.Server}] {
		return "" // clustered servers redirect their clients to a member
	}
	if !r.bypassesService(e) || !r.prefersServices(e.Client) {
		return ""
	}
	return fmt.Sprintf("one workload of %s called a pod of %s directly by its address, although it normally uses Services",
		e.Client, e.Server)
}

// otherNamespace returns the reason to hold a client's first call into a namespace, if it comes long after the client
// was first seen.
func (r *reviewer) otherNamespace(e *Edge) string {
	from := e.Client.Service.Namespace
	to := e.Server.Service.Namespace
	age := r.clientAge(e)
	if from == to || age < settledAge || len(r.callers[e.Server]) >= platformClients {
		return ""
	}
	sameNamespace := func(o *Edge) bool { return o.Server.Kind == identity.Pod && o.Server.Service.Namespace == to }
	if r.calledBefore(e, sameNamespace) {
		return ""
	}
	return fmt.Sprintf("the first call of %s into namespace %s, after %s without one", e.Client, to, span(age))
}

// unnamedHost returns the reason to hold a call to an outside address without a DNS lookup, from a client that normally
// resolves names.
func (r *reviewer) unnamedHost(e *Edge) string {
	h := r.habits[e.Client]
	normallyResolves := r.named && h.resolves && !h.unnamed
	if len(e.Names.Items) > 0 || !normallyResolves {
		return ""
	}
	return fmt.Sprintf("one workload of %s called an external host by its address, although it normally resolves names first",
		r.name(e.Client))
}

// firstOutside returns the reason to hold a client's first call to an outside host, if it comes long after the client
// was first seen.
func (r *reviewer) firstOutside(e *Edge) string {
	age := r.clientAge(e)
	if age < settledAge || r.calledBefore(e, func(o *Edge) bool { return o.Server.Kind == identity.World }) {
		return ""
	}
	return fmt.Sprintf("the first call of %s to an external host, after %s without one", r.name(e.Client), span(age))
}

// clientAge returns how long the client had been observed when the edge was first seen.
func (r *reviewer) clientAge(e *Edge) time.Duration {
	since, known := r.since[e.Client]
	if !known || !e.First.After(minValidTime) {
		return 0
	}
	return e.First.Sub(since)
}

// calledBefore reports whether the client of an edge has an earlier edge for which like is true.
func (r *reviewer) calledBefore(e *Edge, like func(*Edge) bool) bool {
	return slices.ContainsFunc(r.byClient[e.Client], func(o *Edge) bool {
		return o.Count() > 0 && o.First.Before(e.First) && like(o)
	})
}

// span describes a duration of an hour or more in words.
func span(d time.Duration) string {
	switch hours := int(d / time.Hour); {
	case hours >= 48:
		return fmt.Sprintf("%d days", hours/24)
	case hours >= 24:
		return "a day"
	case hours > 1:
		return fmt.Sprintf("%d hours", hours)
	}
	return "an hour"
}

// reviewAddr returns the reason to hold every call to a server's address, or "".
func reviewAddr(server End) string {
	switch {
	case IsMetadata(server):
		return "cloud metadata address, which provides credentials to any client"
	case server.Kind == identity.World && server.Addr.IsLinkLocalUnicast():
		return "link-local address that belongs to no known resolver or node"
	}
	return ""
}

// IsMetadata reports whether an end is a cloud metadata server, by network name or by address.
func IsMetadata(e End) bool {
	if e.Kind == identity.Network {
		return e.Name == identity.MetadataNetwork
	}
	return e.Kind == identity.World && metadata[e.Addr]
}

// name returns the name of an end in a reason.
func (r *reviewer) name(e End) string { return r.words.End(e.String()) }

// memberName returns the name of a probing workload in a reason.
func (r *reviewer) memberName(p *Probe) string {
	if r.words.Service(p.Service) != p.Service.String() {
		return path.Base(p.Client.String())
	}
	return p.Client.String()
}
