package declared

import (
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/routes"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Call is a connection between two workloads, either of which may be a stand-in, or between one and the outside.
type Call struct {
	Client, Server *identity.Workload
	Outside        Outside // the end that is nil
	Protocol       identity.Protocol
	Port           uint16
}

// Connection returns the call in the form that policies evaluate.
func (c Call) Connection() policy.Connection {
	out := policy.Connection{Client: c.Outside.Sample, Server: c.Outside.Sample, Protocol: c.Protocol, Port: c.Port}
	if c.Client != nil {
		out.Client = resolve.PodPeer(c.Client)
	}
	if c.Server != nil {
		out.Server = resolve.PodPeer(c.Server)
	}
	if name := c.Outside.Peer.DNSName; name != "" {
		out.Names = []string{name}
		out.Lookup = c.Outside.Lookup
	}
	return out
}

// Intent returns the call in the form that the writer of rules takes.
func (c Call) Intent(comment string) permit.Call {
	return permit.Call{
		Client: c.end(c.Client), Server: c.end(c.Server), Protocol: c.Protocol, Port: c.Port,
		Reason: reasons.Reason{Basis: api.BasisAccepted, Name: reasons.Declared}, Comment: comment,
	}
}

// Name returns the name of the call's Client or Server.
func (c Call) Name(end *identity.Workload) string { return c.end(end).String() }

func (c Call) end(w *identity.Workload) permit.End {
	if w == nil {
		return permit.End{Peer: c.Outside.Peer}
	}
	return permit.End{Workload: w}
}

// Outside is an end of a call that is no workload.
type Outside struct {
	Peer   policy.Peer   // as a rule names it
	Sample identity.Peer // one of its addresses, for evaluation
	Lookup string        // the name that a client resolves; empty if it uses an address or the name of a Service
}

// Host returns the outside host with a DNS name.
func Host(name string) Outside {
	return Outside{Peer: policy.Peer{DNSName: name}, Sample: identity.Peer{Addr: directory.SomeHost}, Lookup: name}
}

// World returns all outside addresses.
func World() Outside {
	return Outside{Peer: policy.Peer{Network: policy.NetworkWorld}, Sample: identity.Peer{Addr: directory.SomeWorld}}
}

// Block returns the outside addresses in a prefix.
func Block(p netip.Prefix) Outside {
	if p.Bits() == 0 {
		return World()
	}
	return Outside{Peer: permit.Block(p).Peer, Sample: identity.Peer{Addr: p.Addr()}}
}

// OfRoute returns the call from the known client of a route to a backend.
func OfRoute(r *routes.Route, b routes.Backend) Call {
	call := Call{Client: r.Controller, Server: b.Server, Protocol: b.Protocol, Port: b.Port}
	if r.Outside.IsValid() {
		call.Outside = Block(r.Outside)
	}
	return call
}
