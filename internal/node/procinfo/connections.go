package procinfo

import (
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// tcpEstablished is TCP_ESTABLISHED of include/net/tcp_states.h.
	tcpEstablished = 1
	// maxOpen limits how many different connections of one container are learned when it is adopted.
	maxOpen = 4096
)

// OpenConnection stands for the established TCP connections with one peer and server port.
type OpenConnection struct {
	Direction      policy.Direction // Egress: the container opened it
	Client, Server netip.Addr
	Port           uint16 // the server's
}

// OpenConnections lists the TCP connections of a network namespace with others, each (peer, port) once. One
// whose own port has a listener was opened by the peer.
func OpenConnections(path string) ([]OpenConnection, error) {
	h, err := openSockDiag(path)
	if err != nil {
		return nil, err
	}
	defer h.Close()
	v4, err4 := h.SocketDiagTCP(unix.AF_INET)
	v6, err6 := h.SocketDiagTCP(unix.AF_INET6)
	if err := errors.Join(err4, err6); err != nil {
		return nil, fmt.Errorf("connections of %s: %w", path, err)
	}
	all := append(v4, v6...)
	listens := map[uint16]bool{}
	for _, s := range all {
		if s.State == tcpListen {
			listens[s.ID.SourcePort] = true
		}
	}
	known := map[OpenConnection]bool{}
	var out []OpenConnection
	for _, s := range all {
		own, _ := netip.AddrFromSlice(s.ID.Source)
		peer, _ := netip.AddrFromSlice(s.ID.Destination)
		if own, peer = own.Unmap(), peer.Unmap(); s.State != tcpEstablished || peer.IsLoopback() || peer == own {
			continue
		}
		c := OpenConnection{policy.Egress, own, peer, s.ID.DestinationPort}
		if listens[s.ID.SourcePort] {
			c = OpenConnection{policy.Ingress, peer, own, s.ID.SourcePort}
		}
		if !known[c] && len(out) < maxOpen {
			known[c] = true
			out = append(out, c)
		}
	}
	return out, nil
}
