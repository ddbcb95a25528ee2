package integration

import (
	"bytes"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// network connects the members of a simulation in memory.
type network struct {
	mu         sync.Mutex
	ports      map[string]*port // by address
	unanswered int              // packets and connections to addresses without a machine
	calls      map[string]int   // packets and connections, by their destination

	sent atomic.Int64 // bytes of all packets and connections
}

// port is the connection of one machine. It implements [memberlist.Transport].
type port struct {
	network    *network
	addr       netip.AddrPort
	advertised netip.AddrPort
	packets    chan *memberlist.Packet
	streams    chan net.Conn
}

func (n *network) plug(addr, advertised netip.Addr) *port {
	p := &port{
		network: n, addr: netip.AddrPortFrom(addr, gossipPort), advertised: netip.AddrPortFrom(advertised, gossipPort),
		packets: make(chan *memberlist.Packet, 256), streams: make(chan net.Conn, 256),
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ports[p.addr.String()] = p
	return p
}

// takeUnanswered returns the number of calls to addresses without a machine since the last call.
func (n *network) takeUnanswered() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	count := n.unanswered
	n.unanswered = 0
	return count
}

// callsTo returns the number of packets and connections that were sent to an address so far.
func (n *network) callsTo(addr netip.Addr) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.calls[netip.AddrPortFrom(addr, gossipPort).String()]
}

// peer returns the machine at an address, or nil.
func (p *port) peer(addr string) *port {
	n := p.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ports[p.addr.String()] != p {
		return nil
	}
	n.calls[addr]++
	if n.ports[addr] == nil {
		n.unanswered++
	}
	return n.ports[addr]
}

func (p *port) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return p.advertised.Addr().AsSlice(), gossipPort, nil
}

func (p *port) WriteTo(b []byte, addr string) (time.Time, error) {
	p.network.sent.Add(int64(len(b)))
	if to := p.peer(addr); to != nil {
		select {
		case to.packets <- &memberlist.Packet{Buf: bytes.Clone(b), From: net.UDPAddrFromAddrPort(p.addr), Timestamp: time.Now()}:
		default:
		}
	}
	return time.Now(), nil
}

func (p *port) DialTimeout(addr string, _ time.Duration) (net.Conn, error) {
	to := p.peer(addr)
	if to == nil {
		return nil, errors.New("no route to host")
	}
	client, server := net.Pipe()
	_ = client.SetDeadline(time.Now().Add(10 * time.Second)) // a pipe has no buffer, and its reader may have ended
	to.streams <- server
	return countedConn{client, &p.network.sent}, nil
}

// countedConn counts the bytes in both directions.
type countedConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.bytes.Add(int64(n))
	return n, err
}

func (c countedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.bytes.Add(int64(n))
	return n, err
}

func (p *port) PacketCh() <-chan *memberlist.Packet { return p.packets }
func (p *port) StreamCh() <-chan net.Conn           { return p.streams }

func (p *port) Shutdown() error {
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	if p.network.ports[p.addr.String()] == p {
		delete(p.network.ports, p.addr.String())
	}
	return nil
}
