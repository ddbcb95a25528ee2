package procinfo

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"
	vnetns "github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// tcpListen is TCP_LISTEN of include/net/tcp_states.h.
const tcpListen = 10

// ClientPorts is the first ephemeral port of Linux (net.ipv4.ip_local_port_range).
const ClientPorts = 1 << 15

// Port is a local port of a workload.
type Port struct {
	Protocol identity.Protocol
	Number   uint16
}

// openSockDiag opens a socket that lists the sockets of a network namespace, see sock_diag(7).
func openSockDiag(path string) (*netlink.Handle, error) {
	ns, err := vnetns.GetFromPath(path)
	if err != nil {
		return nil, fmt.Errorf("sockets of %s: %w", path, err)
	}
	defer ns.Close()
	h, err := netlink.NewHandleAt(ns, unix.NETLINK_INET_DIAG)
	if err != nil {
		return nil, fmt.Errorf("sockets of %s: %w", path, err)
	}
	return h, nil
}

// OpenPorts lists the ports in use in a network namespace, including those of recently closed connections. The value
// is true if a server listens on the port, other than only on loopback.
func OpenPorts(path string) (map[Port]bool, error) {
	h, err := openSockDiag(path)
	if err != nil {
		return nil, err
	}
	defer h.Close()
	out := map[Port]bool{}
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		tcp, err := h.SocketDiagTCP(family)
		udp, udpErr := h.SocketDiagUDP(family)
		if err := errors.Join(err, udpErr); err != nil {
			return nil, fmt.Errorf("sockets of %s: %w", path, err)
		}
		for _, s := range tcp {
			p := Port{identity.TCP, s.ID.SourcePort}
			listens := s.State == tcpListen && !s.ID.Source.IsLoopback()
			out[p] = out[p] || listens
		}
		for _, s := range udp {
			p := Port{identity.UDP, s.ID.SourcePort}
			listens := s.ID.DestinationPort == 0 && !ClientSocket(p) && !s.ID.Source.IsLoopback()
			out[p] = out[p] || listens
		}
	}
	return out, nil
}

// ClientSocket reports whether an unconnected socket probably belongs to a client.
func ClientSocket(p Port) bool { return p.Protocol == identity.UDP && p.Number >= ClientPorts }
