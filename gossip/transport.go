package gossip

import (
	"context"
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

// formerCheckEvery is how often a connection attempt checks its address. The kernel repeats its first packet after a second.
const formerCheckEvery = 100 * time.Millisecond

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

// DialAddressTimeout opens a connection. It gives up once the address is a former one, because the kernel would repeat the
// attempt until the timeout.
func (t *transport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if t.cluster.isFormer(to) {
		return nil, fmt.Errorf("dial %s: %w", to.Addr, errFormerAddress)
	}
	if _, isSocket := t.Transport.(*memberlist.NetTransport); !isSocket {
		return t.DialTimeout(to.Addr, timeout)
	}

	dialer := net.Dialer{Timeout: timeout}
	dial := func(ctx context.Context) (net.Conn, error) { return dialer.DialContext(ctx, "tcp", to.Addr) }
	return dialUntil(dial, func() bool { return t.cluster.isFormer(to) })
}

// dialUntil runs dial, and cancels it when isFormer becomes true.
func dialUntil(dial func(context.Context) (net.Conn, error), isFormer func() bool) (net.Conn, error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() { // it ends with the attempt
		tick := time.Tick(formerCheckEvery)
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick:
				if isFormer() {
					cancel()
				}
			}
		}
	}()

	conn, err := dial(ctx)
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("%w: %w", err, errFormerAddress)
	}
	return conn, err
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
