package procinfo

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxOpen limits the distinct peers and ports that are listed for one container.
const maxOpen = 4096

// ErrTooMany accompanies a list that was cut off at its limit.
var ErrTooMany = fmt.Errorf("connections to more than %d peers and ports", maxOpen)

// OpenConnection stands for the established TCP connections with one peer and server port.
type OpenConnection struct {
	Direction      policy.Direction // Egress: the container opened it
	Client, Server netip.Addr
	Port           uint16 // the server's
	Guessed        bool   // no local listener, but the ports are unusual for a client, so Direction may be wrong

	Exchanges uint64        // see [sockdiag.Activity]
	Idle      time.Duration // of the most recently active one
}

// OpenConnections lists the TCP connections of a network namespace with others, each peer and port once.
func OpenConnections(path string) ([]OpenConnection, error) {
	var out []OpenConnection
	var limitErr error
	position := map[OpenConnection]int{} // in out
	err := eachOpen(path, func(c OpenConnection, a sockdiag.Activity) {
		switch i, known := position[c]; {
		case known:
			out[i].Exchanges += a.Exchanges
			out[i].Idle = min(out[i].Idle, a.Idle)
		case len(out) == maxOpen:
			limitErr = ErrTooMany
		default:
			position[c] = len(out)
			c.Exchanges = a.Exchanges
			c.Idle = a.Idle
			out = append(out, c)
		}
	})
	return out, errors.Join(err, limitErr)
}

// eachOpen calls f for each established TCP socket of a network namespace whose peer is outside of it.
func eachOpen(path string, f func(OpenConnection, sockdiag.Activity)) error {
	conn, err := OpenDiag(path)
	if err != nil {
		return err
	}
	defer conn.Close()
	listening := map[uint16]bool{}
	listErr := conn.Waiting(func(protocol uint8, local netip.AddrPort) {
		if protocol == unix.IPPROTO_TCP {
			listening[local.Port()] = true
		}
	})
	err = conn.Established(func(s sockdiag.Socket, a sockdiag.Activity) {
		if c := orient(s, listening); !s.Remote.Addr().IsLoopback() && c.Client != c.Server {
			f(c, a)
		}
	})
	return errors.Join(err, listErr)
}

// orient determines which end opened a connection. A server may have closed its listener, during a graceful
// shutdown or after accepting a transfer; such a socket looks like a client's, apart from its ports.
func orient(s sockdiag.Socket, listening map[uint16]bool) OpenConnection {
	const firstEphemeral = 32768
	own := s.Local
	peer := s.Remote
	if listening[own.Port()] {
		return OpenConnection{Direction: policy.Ingress, Client: peer.Addr(), Server: own.Addr(), Port: own.Port()}
	}
	return OpenConnection{
		Direction: policy.Egress,
		Client:    own.Addr(),
		Server:    peer.Addr(),
		Port:      peer.Port(),
		Guessed:   own.Port() < firstEphemeral || peer.Port() >= firstEphemeral,
	}
}
