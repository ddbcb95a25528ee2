package flow

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// End is one end of an edge: a service, or the named peer that stands for it. It is comparable, and
// only the fields that its kind needs are set. The zero value is the world, any address.
type End struct {
	Kind    identity.PeerKind
	Service identity.Service // for Pod
	Name    string           // for Network its name; for VIP namespace/name of the Service; for World the DNS name that was asked for
	Addr    netip.Addr       // for World without a name; invalid: more addresses than are kept apart
}

// EndOf folds a peer to the end it belongs to: a workload to its service, a resolver to "dns".
func EndOf(p identity.Peer) End {
	switch p.Kind {
	case identity.Pod:
		if p.Workload == nil {
			break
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

// wide is the end without its address or DNS name: "the world" for one host of it.
func (e End) wide() End {
	if e.Kind == identity.World {
		return End{}
	}
	return e
}

// String names the end for people, as identity.Peer does.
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
			return 9
		}
		return int(k)
	}
	if e.Service != o.Service && e.Kind == o.Kind { // the usual case: cmp.Or would evaluate every comparison
		return cmp.Or(strings.Compare(e.Service.Namespace, o.Service.Namespace), strings.Compare(e.Service.Name, o.Service.Name))
	}
	return cmp.Or(rank(e.Kind)-rank(o.Kind), strings.Compare(e.Name, o.Name), e.Addr.Compare(o.Addr))
}

// Key tells edges apart: who calls whom, over which protocol, at which port of the server. The
// port is always the one that the server's own process listens on, never a Service's.
type Key struct {
	Client   End
	Server   End
	Protocol identity.Protocol
	Port     uint16 // the type for ICMP and ICMPv6, 0 for protocols without ports
}

// Wide is the key with the hosts of the world taken out: what many of them fold to.
func (k Key) Wide() Key {
	k.Client, k.Server = k.Client.wide(), k.Server.wide()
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

// String gives "shop/web → shop/db TCP/5432".
func (k Key) String() string {
	return k.Client.String() + " → " + k.Server.String() + " " + PortName(k.Protocol, k.Port)
}

// Tally is what one end of an edge reported, in connections (judged datagrams for UDP) and bytes.
type Tally struct {
	Allowed   uint64 `json:"allowed,omitempty"`
	Denied    uint64 `json:"denied,omitempty"`
	WouldDeny uint64 `json:"wouldDeny,omitempty"` // let through by mode alert
	// Unanswered were let through, and nobody listened at the server's port.
	Unanswered uint64 `json:"unanswered,omitempty"`
	Bytes      uint64 `json:"bytes,omitempty"`
	Heard      int64  `json:"heard,omitempty"` // when it reported last, Unix nanoseconds
}

// refused says that this end reported the edge and has only ever said no to it.
func (t Tally) refused() bool { return t.Allowed == 0 && t.Denied+t.WouldDeny+t.Unanswered > 0 }

// stopped says that this end reported the edge and let nothing of it through.
func (t Tally) stopped() bool { return t.Allowed+t.WouldDeny == 0 && t.Denied+t.Unanswered > 0 }

func (t *Tally) add(o Tally) {
	t.Allowed += o.Allowed
	t.Denied += o.Denied
	t.WouldDeny += o.WouldDeny
	t.Unanswered += o.Unanswered
	t.Bytes += o.Bytes
	t.Heard = max(t.Heard, o.Heard)
}

// Edge is flows folded to service → service : protocol/port. Both ends report the same connections;
// their tallies are kept apart so that nothing is counted twice.
type Edge struct {
	Key
	First    time.Time // of any record, denied ones too
	Last     time.Time
	AtClient Tally                // what the client's namespace reported
	AtServer Tally                // what the server's namespace reported
	Clients  Earliest[Member]     // workloads that called, the first ones
	Servers  Earliest[Member]     // workloads that answered, as their own namespace reported
	VIPs     Earliest[Dialled]    // virtual addresses that clients dialled to get there, the first ones
	Names    Earliest[DNSName]    // under which clients knew an address of the world, the first ones
	Times    Occasions            // on which it was used
	Early    bool                 // a client called it when it started
	Adopted  bool                 // it was in use when observation of an already running client began
	Activity uint64               // the highest [Record.Activity] of its long-lived connections
	Held     string               // why it waits for a person's decision, see Review; empty: it does not
	Decision Decision             // what a person said of it
	Addrs    Earliest[netip.Addr] // the first addresses of another node, or of an outside end that has none of its own
	Process  Process              // that opened it, the first one known

	Application Application // that is spoken

	Labelled bool // an earlier version wrote it, which named services by one label; see Rename
}

// Allowed reports whether generated policies include the edge. That is the case if it was seen and accepted in review,
// or if policy allowed it, the server answered, and it is neither held nor refused.
func (e *Edge) Allowed() bool {
	if e.Decision.Accepted {
		return !e.acceptedUnseen()
	}
	return e.Count() > 0 && e.Held == "" && e.Decision.At.IsZero()
}

// Alerted reports whether the edge works only because mode alert lets it pass, and has no review decision yet.
func (e *Edge) Alerted() bool {
	answered := e.AtServer.Unanswered == 0 || e.AtServer.Allowed+e.AtServer.WouldDeny > e.AtServer.Unanswered
	return e.Count() == 0 && e.Passed() > 0 && e.WouldDeny() > 0 && answered && e.Decision.At.IsZero()
}

// acceptedUnseen reports whether the edge is a declared dependency that was accepted before it was used.
func (e *Edge) acceptedUnseen() bool {
	return e.Decision.Accepted && e.Count()+e.WouldDeny()+e.Denied() == 0
}

// habitual reports whether the edge is more than a late act of a single workload.
func (e *Edge) habitual() bool {
	return e.Early || e.Adopted || e.Clients.More || len(e.Clients.Items) > 1
}

// Waits says that the edge is held and nobody decided yet.
func (e *Edge) Waits() bool { return e.Held != "" && e.Decision.At.IsZero() && e.Count() > 0 }

// Refused says that a person said no to it.
func (e *Edge) Refused() bool { return !e.Decision.At.IsZero() && !e.Decision.Accepted }

// Count is how many connections were allowed: what the end that saw more of them reported.
func (e *Edge) Count() uint64 {
	if e.AtClient.refused() || e.AtServer.refused() {
		return 0
	}
	return max(e.AtClient.Allowed, e.AtServer.Allowed)
}

// Unanswered says that this edge is nothing but attempts at a port at which nobody listens.
func (e *Edge) Unanswered() bool {
	return e.AtServer.Unanswered > 0 && e.AtServer.refused() && e.Denied()+e.WouldDeny() == 0
}

// Passed is how many connections got through and were answered, whatever policy or a review says of them:
// those that break when it is enforced and denies them.
func (e *Edge) Passed() uint64 {
	if e.AtClient.stopped() || e.AtServer.stopped() {
		return 0
	}
	return max(e.AtClient.Allowed+e.AtClient.WouldDeny, e.AtServer.Allowed+e.AtServer.WouldDeny)
}

// Denied is how many connections were stopped, at either end: what the client's end stops, the
// server's never sees.
func (e *Edge) Denied() uint64 { return e.AtClient.Denied + e.AtServer.Denied }

// WouldDeny is how many connections mode alert let through although policy denies them.
func (e *Edge) WouldDeny() uint64 { return max(e.AtClient.WouldDeny, e.AtServer.WouldDeny) }

// Bytes is the volume, as the end that saw more of it reported.
func (e *Edge) Bytes() uint64 { return max(e.AtClient.Bytes, e.AtServer.Bytes) }

// merge folds o, another edge, into e.
func (e *Edge) merge(o *Edge, lim Limits) {
	if e.First.IsZero() || !o.First.IsZero() && o.First.Before(e.First) {
		e.First = o.First
	}
	if o.Last.After(e.Last) {
		e.Last = o.Last
	}
	e.AtClient.add(o.AtClient)
	e.AtServer.add(o.AtServer)
	e.Clients.merge(o.Clients, lim.Workloads)
	e.Servers.merge(o.Servers, lim.Workloads)
	e.VIPs.merge(o.VIPs, lim.VIPs)
	e.Names.merge(o.Names, lim.Names)
	e.Times = append(e.Times[:len(e.Times):len(e.Times)], o.Times...).first()
	e.Early, e.Adopted, e.Activity = e.Early || o.Early, e.Adopted || o.Adopted, max(e.Activity, o.Activity)
	e.Held = cmp.Or(e.Held, o.Held)
	if o.Decision.At.After(e.Decision.At) {
		e.Decision = o.Decision
	}
	e.Addrs.merge(o.Addrs, lim.Workloads)
	if e.Process.Command == "" {
		e.Process = o.Process
	}
	if e.Application.Name == "" {
		e.Application = o.Application
	}
}

// clone is a copy that shares no list with e.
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
