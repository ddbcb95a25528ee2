package httpserve

import (
	"net"
	"net/netip"
	"sync"
)

// limitedListener limits connections for each address and in total, so that a container can neither block probes nor
// exhaust descriptors.
type limitedListener struct {
	net.Listener
	mu    sync.Mutex
	total int
	open  map[netip.Addr]int
}

func (l *limitedListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		from, _ := netip.ParseAddrPort(c.RemoteAddr().String())
		if l.acquire(from.Addr()) {
			release := sync.OnceFunc(func() { l.release(from.Addr()) })
			return &limitedConn{Conn: c, release: release}, nil
		}
		_ = c.Close()
	}
}

func (l *limitedListener) acquire(from netip.Addr) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.total >= maxProbing || l.open[from] >= maxFromHost {
		return false
	}
	l.total++
	l.open[from]++
	return true
}

func (l *limitedListener) release(from netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total--
	l.open[from]--
	if l.open[from] == 0 {
		delete(l.open, from)
	}
}

type limitedConn struct {
	net.Conn
	release func()
}

func (c *limitedConn) Close() error {
	c.release()
	return c.Conn.Close()
}
