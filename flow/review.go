package flow

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// What we chose.
const (
	// scanPorts is from how many ports of one server on a client looks like a scanner. Known shops
	// stay under five.
	scanPorts = 15
	// probePorts is how many ports that nobody answers a workload may try within probeWindow. A service
	// whose dependencies are all missing tries as many as it has, which is rarely more than three.
	probePorts  = 5
	probeWindow = 10 * time.Minute
	// probeLead is how long before its first such port a probing workload is under suspicion already.
	probeLead = time.Minute
	// starting is how long a workload opens what it needs. What it calls then is what it was made for.
	starting = 30 * time.Second
	// settled is after how long without a call of some sort the first one is odd.
	settled = 24 * time.Hour
	// platformClients is from how many namespaces a server is called that is there for everybody.
	platformClients = 3
)

// metadata is where clouds hand out credentials to whoever asks from the machine: AWS, Google,
// Azure and others; AWS over IPv6; AWS ECS; Alibaba.
var metadata = map[netip.Addr]bool{
	netip.MustParseAddr("169.254.169.254"): true,
	netip.MustParseAddr("fd00:ec2::254"):   true,
	netip.MustParseAddr("169.254.170.2"):   true,
	netip.MustParseAddr("100.100.100.200"): true,
}

// Decision is what a person said of an edge that was held. The zero value: nothing.
type Decision struct {
	Accepted bool      `json:"accepted"` // else refused
	At       time.Time `json:"at"`
	By       string    `json:"by,omitempty"`
}

// Probe is a workload that tried many ports at which nobody listens.
type Probe struct {
	Client  Member
	Service identity.Service
	Server  End // one of those that it tried
	Ports   int // distinct pairs of server and port
	First   time.Time
	Last    time.Time
}

// Review says which edges wait for a person's decision, each with the reason in one sentence, and which
// workloads are probing. An attack that began while we learned must not become policy; what is honest
// and rare must. So nothing is held for being rare or late alone: it is held for the way in which it was
// called, and for the company it came in. Each rule needs more than one thing to be odd.
//
// It depends on the edges and the view alone, not on their order; v may be nil. Decisions matter only
// within a [Pool]; see [Edge.Allowed].
func Review(edges []Edge, v *identity.View) (held map[Key]string, probes []Probe) {
	r := newReviewer(edges, v)
	held = make(map[Key]string)
	for i := range edges {
		e := &edges[i]
		if reason := r.reason(e); reason != "" {
			held[e.Key] = reason
		}
	}
	for _, p := range r.probes {
		probes = append(probes, *p)
	}
	slices.SortFunc(probes, func(a, b Probe) int { return a.Client.Compare(b.Client) })
	return held, probes
}

// Reviews gives for each suspicious edge the reason why a person should look at it before it is
// allowed for good.
func Reviews(edges []Edge) map[Key]string {
	held, _ := Review(edges, nil)
	return held
}

// reason asks the rules in order, the plainest first.
func (r *reviewer) reason(e *Edge) string {
	if reason := reviewAddr(e.Server); reason != "" {
		return reason
	}
	if e.Count() == 0 || e.Client.Kind != identity.Pod || e.Client == e.Server {
		return ""
	}
	if p := r.probing(e); p != nil {
		return fmt.Sprintf("%s first called it while probing %d closed ports, starting with %s", p.Client, p.Ports, p.Server)
	}
	if n := r.ports[pair{e.Client, e.Server}]; n >= scanPorts {
		return fmt.Sprintf("scan-like: %s called %d or more ports of %s", e.Client, n/scanPorts*scanPorts, e.Server)
	}
	if t := r.transfers[e.Key]; t != nil {
		if t.accepted && e.Decision.At.IsZero() {
			return "" // a further port of an accepted pool
		}
		return t.Reason()
	}
	if e.habitual() {
		return "" // workloads do it when they start, or several do it
	}
	switch e.Server.Kind {
	case identity.Pod:
		return cmp.Or(r.bareAddress(e), r.otherNamespace(e), r.lateral(e))
	case identity.World:
		return cmp.Or(r.unnamedHost(e), r.firstOutside(e))
	}
	return ""
}

// probing gives the probing workload that an edge is of; nil where another workload calls it too, or it was
// there before.
func (r *reviewer) probing(e *Edge) *Probe {
	var found *Probe
	for _, it := range e.Clients.Items {
		p := r.probes[it.What]
		if p == nil || e.First.Before(p.First.Add(-probeLead)) {
			return nil
		}
		found = cmp.Or(found, p)
	}
	if e.Clients.More {
		return nil
	}
	return found
}

// bareAddress is about a pod that was called by its own address, past the Service in front of it, by a
// client that calls others through theirs. Programs get such addresses from a list of pods, or by trying.
func (r *reviewer) bareAddress(e *Edge) string {
	// Only the client's end sees which address was dialled. Clustered servers redirect their clients to a member.
	if e.AtClient.Allowed == 0 || r.clustered[e.Server] && r.viaService[pair{e.Client, e.Server}] {
		return ""
	}
	h := r.habits[e.Client]
	if len(e.VIPs.Items) > 0 || !r.fronted[target{e.Server, e.Protocol, e.Port}] || h.bare > h.viaService ||
		h.viaService == 0 && r.all.viaService <= r.all.bare {
		return ""
	}
	return fmt.Sprintf("one workload of %s called a pod of %s directly by its address, although it normally uses Services", e.Client, e.Server)
}

// otherNamespace is about the first call into a namespace, long after the client was first seen.
func (r *reviewer) otherNamespace(e *Edge) string {
	from, to := e.Client.Service.Namespace, e.Server.Service.Namespace
	late := r.late(e)
	if from == to || late < settled || len(r.callers[e.Server]) >= platformClients || r.calledBefore(e, func(o *Edge) bool {
		return o.Server.Kind == identity.Pod && o.Server.Service.Namespace == to
	}) {
		return ""
	}
	return fmt.Sprintf("the first call of %s into namespace %s, after %s without one", e.Client, to, span(late))
}

// unnamedHost is about a host outside that nobody asked a resolver for, where the client does ask for
// those that it calls.
func (r *reviewer) unnamedHost(e *Edge) string {
	h := r.habits[e.Client]
	if len(e.Names.Items) > 0 || h.unnamed || !r.named || !h.resolves {
		return ""
	}
	return fmt.Sprintf("one workload of %s called an external host by its address, although it normally resolves names first", e.Client)
}

// firstOutside is about the first call to the outside, long after the client was first seen.
func (r *reviewer) firstOutside(e *Edge) string {
	late := r.late(e)
	if late < settled || r.calledBefore(e, func(o *Edge) bool { return o.Server.Kind == identity.World }) {
		return ""
	}
	return fmt.Sprintf("the first call of %s to an external host, after %s without one", e.Client, span(late))
}

// late is how long after its client an edge was first seen.
func (r *reviewer) late(e *Edge) time.Duration {
	since, known := r.since[e.Client]
	if !known || !e.First.After(unset) {
		return 0
	}
	return e.First.Sub(since)
}

// calledBefore says whether the client of an edge had done something like it before.
func (r *reviewer) calledBefore(e *Edge, like func(*Edge) bool) bool {
	return slices.ContainsFunc(r.byClient[e.Client], func(o *Edge) bool {
		return o.Count() > 0 && o.First.Before(e.First) && like(o)
	})
}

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

func reviewAddr(server End) string {
	switch a := server.Addr; {
	case IsMetadata(server):
		return "cloud metadata address, which provides credentials to any client"
	case server.Kind != identity.World || !a.IsValid():
	case a.IsLinkLocalUnicast():
		return "link-local address that belongs to no known resolver or node"
	}
	return ""
}

// IsMetadata says that an end is a cloud's metadata server, named so or not.
func IsMetadata(e End) bool {
	return e.Kind == identity.Network && e.Name == identity.MetadataNetwork || e.Kind == identity.World && metadata[e.Addr]
}
