package firewall

import (
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
)

// orient settles which end opened each connection, as far as that is certain.
//
// A listener shows that its connections are incoming, but a server closes it to drain them. The counters of a socket
// then still show its origin, unless they are inconsistent. Closing an allowed connection is the worse error, so an
// accepted connection on a port that the kernel also gives to clients stays unknown. An origin is confirmed if two
// independent signs agree on it.
func (ns *Namespace) orient(sockets sockdiag.Sockets) {
	firstEphemeral := sync.OnceValue(func() uint16 {
		first, _ := ClientPorts(ns.path) // zero if the namespace is gone
		return first
	})
	fromClientPort := func(s *sockdiag.Socket) bool {
		return s.Local.Port() < firstEphemeral() && firstEphemeral() <= s.Remote.Port()
	}
	accepting := map[uint16]bool{}
	for _, s := range sockets.Open {
		if s.Origin == sockdiag.Accepted {
			accepting[s.Local.Port()] = true
		}
	}

	for i := range sockets.Open {
		s := &sockets.Open[i]
		switch port := s.Local.Port(); {
		case sockets.Listening[port]:
			// One failed transmission leaves the counters inconsistent for good.
			s.Confirmed = s.Origin == sockdiag.Accepted || s.Origin == sockdiag.Unknown && fromClientPort(s)
			s.Origin = sockdiag.Accepted
		case port < firstEphemeral(): // the counters decide
			s.Confirmed = s.Origin == sockdiag.Accepted
		case s.Origin == sockdiag.Dialed:
			s.Confirmed = !accepting[port]
		case accepting[port] || ns.wasServed(*s):
			s.Origin = sockdiag.Unknown
		default:
			s.Origin = sockdiag.Dialed
		}
	}
}

// wasServed reports whether the rules have recorded a request from the peer of a connection to its local port.
func (ns *Namespace) wasServed(s sockdiag.Socket) bool {
	if ns.have == nil {
		return false
	}
	request := ruleset.Access{Peer: s.Remote.Addr(), Proto: identity.TCP, Port: s.Local.Port()}
	served := "served" + ruleset.Family{V6: request.Peer.Is6()}.Digit()
	return slices.ContainsFunc(ns.have.Tables, func(t *Table) bool {
		if t.Set(served) == nil {
			return false
		}
		found, _ := ns.socket(t.Place).HasElement(t, served, request.Element())
		return found
	})
}

// sockets lists the TCP sockets of the namespace, with their origins.
func (ns *Namespace) sockets() (sockdiag.Sockets, error) {
	if ns.features.noDiag {
		sockets, err := sockdiag.TCPFromProc(ns.file)
		ns.orient(sockets)
		return sockets, err
	}
	d, err := sockdiag.Open(ns.file, ns.path)
	if err != nil {
		return sockdiag.Sockets{}, err
	}
	defer d.Close()
	return ns.socketsThrough(d)
}

func (ns *Namespace) socketsThrough(d *sockdiag.Conn) (sockdiag.Sockets, error) {
	sockets, err := d.TCPWithOrigins()
	ns.orient(sockets)
	return sockets, err
}
