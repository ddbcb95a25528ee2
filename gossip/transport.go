package gossip

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"
)

// A workload can get the address of a removed node, and would report whatever still arrives there as a denied call.
// memberlist cannot be told to drop a member: it probes one until it is dead, and then gossips to it for half a minute.
// The transport therefore discards that traffic. It decides by name, so a new member at the same address is not affected.

var errFormerAddress = errors.New("the address no longer belongs to a member")

// transport is the transport of one memberlist.
type transport struct {
	memberlist.Transport
	cluster *Cluster
}

// newTransport binds the ports of a configuration, unless the cluster has a transport of its own. It sets the port if the
// kernel chooses it.
func (g *Cluster) newTransport(conf *memberlist.Config) (*transport, error) {
	if g.config.Transport != nil {
		return &transport{g.config.Transport, g}, nil
	}

	// The kernel chooses a port for TCP, which may be in use for UDP.
	const maxAttempts = 10
	bind := &memberlist.NetTransportConfig{BindAddrs: []string{conf.BindAddr}, BindPort: conf.BindPort, Logger: conf.Logger}
	sockets, err := memberlist.NewNetTransport(bind)
	for attempt := 1; err != nil && conf.BindPort == 0 && attempt < maxAttempts; attempt++ {
		sockets, err = memberlist.NewNetTransport(bind)
	}
	if err != nil {
		return nil, err
	}

	if conf.BindPort == 0 {
		conf.BindPort = sockets.GetAutoBindPort()
		conf.AdvertisePort = conf.BindPort
	}
	return &transport{sockets, g}, nil
}

// WriteToAddress sends a packet. One that it discards counts as lost, so that a probe fails as it would have.
func (t *transport) WriteToAddress(packet []byte, to memberlist.Address) (time.Time, error) {
	if t.cluster.isFormer(to) {
		return time.Now(), nil
	}
	return t.WriteTo(packet, to.Addr)
}

// DialAddressTimeout opens a connection.
func (t *transport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if t.cluster.isFormer(to) {
		return nil, fmt.Errorf("dial %s: %w", to.Addr, errFormerAddress)
	}
	return t.DialTimeout(to.Addr, timeout)
}

// isFormer reports whether a member has given up an address, or is neither alive nor expected back. [Cluster.rejoin] and
// [Cluster.Readmit] name no member, and choose their addresses themselves.
func (g *Cluster) isFormer(to memberlist.Address) bool {
	at, err := netip.ParseAddrPort(to.Addr)
	switch {
	case to.Name == "":
		return false
	case err == nil && g.config.Reassigned(to.Name, at.Addr().Unmap()):
		return true
	case g.member(to.Name) != nil:
		return false
	}
	_, forgotten := g.State.Get(ClassForget, to.Name)
	return forgotten || g.config.Removed(to.Name)
}
