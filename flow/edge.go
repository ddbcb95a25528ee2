package flow

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// End is one end of an edge: a service or a named peer. It is comparable, and only the fields of its kind are set. The
// zero value is any outside address.
type End struct {
	Kind    identity.PeerKind
	Service identity.Service // for Pod
	Name    string           // the name of a Network, the namespace/name of a VIP's Service, or the DNS name of a World host
	Addr    netip.Addr       // for World without a name; invalid if many addresses were merged
}

// EndOf returns the end that a peer belongs to: the service of a workload, or "dns" for a resolver.
func EndOf(p identity.Peer) End {
	switch p.Kind {
	case identity.Pod:
		if p.Workload == nil {
			break // without a workload, it counts as an outside address
		}
		s := p.Workload.Service
		if s.Name == "" {
			s = identity.Service{Namespace: p.Workload.Namespace, Name: p.Workload.Name}
		}
		return End{Kind: identity.Pod, Service: s}
	case identity.Node, identity.Resolver:
		return End{Kind: p.Kind}
	case identity.VIP, identity.Network:
		return End{Kind: p.Kind, Name: p.Network}
	}
	return End{Kind: identity.World, Addr: p.Addr}
}

// wide replaces a specific outside host by the zero End.
func (e End) wide() End {
	if e.Kind == identity.World {
		return End{}
	}
	return e
}

// String returns the display name of the end, like [identity.Peer.String].
func (e End) String() string {
	switch e.Kind {
	case identity.Pod:
		return e.Service.String()
	case identity.Network, identity.VIP:
		return e.Name
	case identity.World:
		switch {
		case e.Name != "":
			return e.Name
		case e.Addr.IsValid():
			return e.Addr.String()
		}
	}
	return e.Kind.String()
}

// Compare orders ends: services first, by namespace and name, then the others by kind and name.
func (e End) Compare(o End) int {
	rank := func(k identity.PeerKind) int {
		switch k {
		case identity.Pod:
			return 0
		case identity.World:
			return 9 // after all other kinds
		}
		return int(k)
	}
	if e.Service != o.Service && e.Kind == o.Kind { // fast path for the usual case, because cmp.Or evaluates all of its arguments
		return compareServices(e.Service, o.Service)
	}
	return cmp.Or(rank(e.Kind)-rank(o.Kind), strings.Compare(e.Name, o.Name), e.Addr.Compare(o.Addr))
}

// Key identifies an edge by client, server, protocol and port. The port is the one on which the server's process
// listens, never that of a Service.
type Key struct {
	Client   End
	Server   End
	Protocol identity.Protocol
	Port     uint16 // the type for ICMP and ICMPv6, 0 for protocols without ports
}

// Wide returns k with each outside host replaced by the zero End. Edges to many outside hosts are
// merged under that key.
func (k Key) Wide() Key {
	k.Client = k.Client.wide()
	k.Server = k.Server.wide()
	return k
}

// Compare orders keys by client, server, protocol, port.
func (k Key) Compare(o Key) int {
	if k.Client != o.Client {
		return k.Client.Compare(o.Client)
	}
	return cmp.Or(
		k.Server.Compare(o.Server),
		cmp.Compare(k.Protocol, o.Protocol),
		cmp.Compare(k.Port, o.Port),
	)
}

// String returns a text such as "shop/web → shop/db TCP/5432".
func (k Key) String() string {
	return k.Client.String() + " → " + k.Server.String() + " " + PortName(k.Protocol, k.Port)
}

// Tally holds the counts that one end of an edge reported. For UDP, each datagram that the rules
// evaluated counts as a connection.
type Tally struct {
	Allowed   uint64 `json:"allowed,omitempty"`
	Denied    uint64 `json:"denied,omitempty"`
	WouldDeny uint64 `json:"wouldDeny,omitempty"` // let through by mode alert
	// Waived counts the connections among Allowed that had a [Waiver].
	Waived uint64 `json:"waived,omitempty"`
	// Unanswered counts connections that passed but found no listener on the server's port.
	Unanswered uint64 `json:"unanswered,omitempty"`
	Bytes      uint64 `json:"bytes,omitempty"`
	Heard      int64  `json:"heard,omitempty"` // time of its last report, in Unix nanoseconds
}

// neverAllowed reports whether this end has seen the edge, but no connection was both allowed and
// answered.
func (t Tally) neverAllowed() bool { return t.Allowed == 0 && t.Denied+t.WouldDeny+t.Unanswered > 0 }

// neverPassed reports whether this end has seen the edge, but no connection got through.
func (t Tally) neverPassed() bool { return t.Allowed+t.WouldDeny == 0 && t.Denied+t.Unanswered > 0 }

func (t *Tally) add(o Tally) {
	t.Allowed += o.Allowed
	t.Denied += o.Denied
	t.WouldDeny += o.WouldDeny
	t.Waived += o.Waived
	t.Unanswered += o.Unanswered
	t.Bytes += o.Bytes
	t.Heard = max(t.Heard, o.Heard)
}

// Edge aggregates the flows from one service to one port of another. Both ends report the same connections, so their
// counts are kept separately.
type Edge struct {
	Key
	First    time.Time // when it was first seen, even if it was denied
	Last     time.Time
	AtClient Tally                // reported by the client's namespace
	AtServer Tally                // reported by the server's namespace
	Clients  Earliest[Member]     // the first client workloads
	Servers  Earliest[Member]     // the first server workloads
	VIPs     Earliest[Dialled]    // the first Service addresses that clients called
	Names    Earliest[DNSName]    // the first DNS names and aliases that led to the server
	Times    Occasions            // the first intervals in which it was used
	Early    bool                 // a client used it while starting
	Adopted  bool                 // the edge was already in use when Bulkhead began to observe its running client
	Activity uint64               // the highest [Record.Activity] of its long-lived connections
	Held     string               // why the edge awaits a decision; empty if it does not; see [Holds] and [Edge.SetHold]
	Decision Decision             // the user's decision in review
	Addrs    Earliest[netip.Addr] // the first addresses of a remote node, a masqueraded local one, a resolver, or an outside host without End.Addr
	Process  Process              // the first process that is known to have opened a connection

	Application Application // the detected application protocol

	Waiver Waiver // of the latest connection that had one

	// InContainer is set if the client is the node, the port is that of a probe, and policy has allowed a container in the
	// node's network to call it. The edge then needs a rule once the node is closed.
	InContainer bool

	// PodAddrAt is the latest value of Last at which an end that is only an address was known to be that of a pod.
	PodAddrAt time.Time

	// Acknowledged is when a user last acknowledged an alert about its blocked connections; see [Edge.IsAcknowledged].
	Acknowledged time.Time

	Labelled bool // stored by an earlier version, which named services after a single label; see [Edge.Rename]

	HeldForWaiver bool // set with Held; see [Hold.OnlyWaived]
}

// Allowed reports whether generated policies include the edge. That is the case if it was seen and
// accepted in review, or if policy allowed it, the server answered, and it is neither held nor
// refused.
func (e *Edge) Allowed() bool {
	if e.Decision.Accepted {
		return !e.acceptedUnseen()
	}
	return e.Count() > 0 && e.Held == "" && e.Decision.At.IsZero()
}

// Alerted reports whether the edge works only because mode alert lets it pass, and has no review decision yet.
func (e *Edge) Alerted() bool {
	answered := e.AtServer.Unanswered == 0 || e.AtServer.Allowed+e.AtServer.WouldDeny > e.AtServer.Unanswered
	onlyByMode := e.Count() == 0 && e.Passed() > 0 && e.WouldDeny() > 0
	return onlyByMode && answered && e.Decision.At.IsZero()
}

// acceptedUnseen reports whether the edge is a declared dependency that was accepted before it was used.
func (e *Edge) acceptedUnseen() bool {
	return e.Decision.Accepted && e.Count()+e.WouldDeny()+e.Denied() == 0
}

// habitual reports whether the edge is routine: it was used at startup, was in use when observation began, or has
// several client workloads.
func (e *Edge) habitual() bool {
	return e.Early || e.Adopted || e.Clients.More || len(e.Clients.Items) > 1
}

// Waits reports whether the edge is held and has no decision yet.
func (e *Edge) Waits() bool { return e.Held != "" && e.Decision.At.IsZero() && e.Count() > 0 }

// Refused reports whether a user refused the edge in review.
func (e *Edge) Refused() bool { return !e.Decision.At.IsZero() && !e.Decision.Accepted }

// Count returns the number of allowed connections. If the two ends differ, it returns the higher
// count.
func (e *Edge) Count() uint64 {
	if e.AtClient.neverAllowed() || e.AtServer.neverAllowed() {
		return 0
	}
	return max(e.AtClient.Allowed, e.AtServer.Allowed)
}

// Unanswered reports whether the edge consists only of attempts at a closed port.
func (e *Edge) Unanswered() bool {
	return e.AtServer.Unanswered > 0 && e.AtServer.neverAllowed() && e.Denied()+e.WouldDeny() == 0
}

// Passed returns the number of connections that got through and were answered, regardless of policy and review.
// Enforcing a policy that denies the edge would break them.
func (e *Edge) Passed() uint64 {
	if e.AtClient.neverPassed() || e.AtServer.neverPassed() {
		return 0
	}
	return max(e.AtClient.Allowed+e.AtClient.WouldDeny, e.AtServer.Allowed+e.AtServer.WouldDeny)
}

// Denied returns the number of stopped connections. It is the sum of both ends, because the server never sees those
// that the client's end stops.
func (e *Edge) Denied() uint64 { return e.AtClient.Denied + e.AtServer.Denied }

// WouldDeny returns the number of connections that mode alert let through although policy denies them.
func (e *Edge) WouldDeny() uint64 { return max(e.AtClient.WouldDeny, e.AtServer.WouldDeny) }

// Bytes returns the traffic volume. If the two ends differ, it returns the higher count.
func (e *Edge) Bytes() uint64 { return max(e.AtClient.Bytes, e.AtServer.Bytes) }

// merge adds the counts and lists of o to e.
func (e *Edge) merge(o *Edge, lim Limits) {
	otherIsEarlier := !o.First.IsZero() && o.First.Before(e.First)
	if e.First.IsZero() || otherIsEarlier {
		e.First = o.First
	}
	if o.Waiver != "" && (e.Waiver == "" || o.Last.After(e.Last)) {
		e.Waiver = o.Waiver
	}
	e.Last = ordered.Later(e.Last, o.Last)
	e.PodAddrAt = ordered.Later(e.PodAddrAt, o.PodAddrAt)
	e.Acknowledged = ordered.Later(e.Acknowledged, o.Acknowledged)
	e.AtClient.add(o.AtClient)
	e.AtServer.add(o.AtServer)
	e.Clients.merge(o.Clients, lim.Workloads)
	e.Servers.merge(o.Servers, lim.Workloads)
	e.VIPs.merge(o.VIPs, lim.VIPs)
	e.mergeNames(o, lim)
	e.Times = append(slices.Clip(e.Times), o.Times...).first()
	e.Early = e.Early || o.Early
	e.Adopted = e.Adopted || o.Adopted
	e.InContainer = e.InContainer || o.InContainer
	e.Activity = max(e.Activity, o.Activity)
	if e.Held == "" {
		e.SetHold(o.Hold())
	}
	if o.Decision.Modified().After(e.Decision.Modified()) {
		e.Decision = o.Decision
	}
	e.Addrs.merge(o.Addrs, lim.Workloads)
	if o.Process.replaces(e.Process) {
		e.Process = o.Process
	}
	if e.Application.Name == "" {
		e.Application = o.Application
	}
}

// clone returns a deep copy.
func (e *Edge) clone() Edge {
	c := *e
	c.Clients.Items = append([]Seen[Member](nil), e.Clients.Items...)
	c.Servers.Items = append([]Seen[Member](nil), e.Servers.Items...)
	c.VIPs.Items = append([]Seen[Dialled](nil), e.VIPs.Items...)
	c.Times = slices.Clone(e.Times)
	c.Names.Items = append([]Seen[DNSName](nil), e.Names.Items...)
	c.Addrs.Items = append([]Seen[netip.Addr](nil), e.Addrs.Items...)
	return c
}
