package observe

import (
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// endedNote takes the place of the rule in a flow with the address of an ended pod.
const endedNote = "(the pod has ended)"

// unknownNote replaces endedNote for a packet from such an address, whose sender may be a new pod that is not known yet.
const unknownNote = "(no known pod has this address)"

// endsState is the result of naming the ends of a record. Only records of running ends count in the graph.
type endsState uint8

const (
	running           endsState = iota
	reportedElsewhere           // the node reports the flow, with its original client
	retryToEnded                // a pod has ended or left its address, and policy allowed the connection while it ran
	deniedToEnded               // a pod has ended, and policy denied the connection while it ran
)

// identify names the ends of a record as of the time of its packet. [flow.Naming] applies what becomes known later.
func (ob *Observer) identify(id string, r flow.Record) Call {
	view := ob.index.View()
	c := Call{Record: r, Workload: view.Workload(id), id: id, reporter: ob.dataplane.Lookup(id), view: view}
	client := view.ResolveClient(c.Workload, ob.nameAt(r.Client, &r))
	server := view.PeerFor(c.Workload, ob.nameAt(r.Server, &r))
	if ob.dataplane.Masqueraded(&r, client) {
		return Call{ends: reportedElsewhere}
	}
	client.InContainer = r.InContainer
	c.Client, server = reportingEnd(c.Workload, &r, client, server)
	unowned := c.Client.Kind == identity.World
	c.ends = ob.endedEnds(view, &r, &c.Client, &server)
	c.unknownSender = c.ends != running && unowned && opens(r.Event) && ob.index.LastOwner(r.Client, r.Time) != nil
	if former, misdirected := ob.meantFor(view, &r, c.Client, server); misdirected && c.ends == running {
		server = former
		c.ends = retryToEnded
	}
	c.Server, c.Backends = resolveServer(view, &r, c.Client, server)
	c.Backends = ob.likelyBackends(&c)
	c.Record.Unanswered = ob.unanswered(&c)
	c.reply = ob.classifyReply(&r, c.Client, c.Server)
	if r.Direction == policy.Egress && c.reporter != nil {
		c.names = c.reporter.DNSNames().Of(r.Server)
	}
	return c
}

// unanswered reports whether an incoming connection found no listener, unless its edge was answered before.
func (ob *Observer) unanswered(c *Call) bool {
	if c.Record.Direction != policy.Ingress || c.reporter == nil {
		return false
	}
	return !ob.Graph.Answered(c.key()) && c.reporter.Unanswered(&c.Record)
}

// reportingEnd puts the workload that reported a record at its end, whatever address the packet claims.
func reportingEnd(self *identity.Workload, r *flow.Record, client, server identity.Peer) (identity.Peer, identity.Peer) {
	if self == nil || r.Sensor != flow.InNamespace {
		return client, server
	}
	switch r.Direction { // zero for a packet from the middle of a connection, whose client is unknown
	case policy.Egress:
		client = identity.Peer{Kind: identity.Pod, Addr: r.Client, Workload: self}
	case policy.Ingress:
		server = identity.Peer{Kind: identity.Pod, Addr: r.Server, Workload: self}
	}
	return client, server
}

// resolveServer identifies the server of a record, with the workloads behind it if they decide the connection.
func resolveServer(view *identity.View, r *flow.Record, client, server identity.Peer) (identity.Peer, []identity.Backend) {
	if server.Workload != nil {
		return server, nil
	}
	to := view.Resolve(client.Workload, server, r.Protocol, r.Port)
	switch {
	case to.Kind != identity.VIP:
		return to.Peer, nil
	case len(to.Backends) > 0 && !to.Backends[0].Known():
		return to.Peer, endpointOwners(view, to.Backends)
	}
	return to.Peer, to.Backends
}

// endpointOwners returns the workloads behind a Service without selector, or nil unless all endpoints are workloads.
func endpointOwners(view *identity.View, endpoints []identity.Backend) (out []identity.Backend) {
	for _, b := range endpoints {
		b.Workload = view.Owner(b.Workload.Addrs[0])
		if b.Workload == nil {
			return nil
		}
		out = append(out, b)
	}
	return out
}

// nameAt returns the owner of an address at the time of a packet. For outgoing and counted packets only an upper
// bound of that time is known.
func (ob *Observer) nameAt(a netip.Addr, r *flow.Record) identity.Peer {
	switch {
	case !r.CountedSince.IsZero():
		return ob.index.NameWithin(a, r.CountedSince, r.Time)
	case r.Event == flow.Usage || r.Repeat:
		return ob.index.NameWithin(a, r.Time.Add(-dataplane.UsageEvery), r.Time)
	case r.Late:
		return ob.index.Name(a, r.Time)
	}
	return ob.index.NameWithin(a, r.Time.Add(-firewall.LogDelay), r.Time)
}
