package story

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"
)

// holdRequest asks a server to leave the connection, or the response to the datagram, to the story.
const holdRequest = "hold"

// listen accepts connections until the listener or its namespace is closed.
func (w *world) listen(s *space, port int) net.Listener {
	var l net.Listener
	s.enter(func() (err error) {
		config := net.ListenConfig{KeepAlive: -1} // an idle connection has no packets
		config.SetMultipathTCP(false)
		l, err = config.Listen(context.Background(), "tcp", fmt.Sprint(":", port))
		return err
	})
	s.open = append(s.open, l)

	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go w.serve(conn.(*net.TCPConn))
		}
	}()
	return l
}

// serve closes a connection after its client, unless that sends a [holdRequest].
func (w *world) serve(conn *net.TCPConn) {
	_ = conn.SetReadDeadline(time.Now().Add(longWait)) // the client may be cut off
	if _, err := conn.Read(make([]byte, len(holdRequest))); err == nil && offer(w.heldConnections, conn) {
		return
	}
	conn.Close()
}

// openPorts starts the TCP servers of a pod.
func (w *world) openPorts(p *pod) {
	for _, port := range servicePorts {
		p.listeners = append(p.listeners, w.listen(p.space, port))
	}
}

// closePorts closes the listeners of a pod, and keeps their connections.
func (p *pod) closePorts() {
	for _, l := range p.listeners {
		l.Close()
	}
	p.listeners = nil
}

// listenUDP returns a socket that is closed with its namespace.
func listenUDP(s *space, addr netip.AddrPort) (conn *net.UDPConn) {
	s.enter(func() (err error) {
		conn, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(addr))
		return err
	})
	s.open = append(s.open, conn)
	return conn
}

// echo answers the datagrams to an address, until its namespace is closed.
func (w *world) echo(s *space, addr netip.AddrPort) {
	conn := listenUDP(s, addr)
	go func() {
		buffer := make([]byte, len(holdRequest))
		for {
			n, client, err := conn.ReadFromUDPAddrPort(buffer)
			if err != nil {
				return
			}
			respond := func() { _, _ = conn.WriteToUDPAddrPort([]byte("pong"), client) } // policy may deny it
			if string(buffer[:n]) != holdRequest || !offer(w.heldResponses, respond) {
				respond()
			}
		}
	}()
}

// offer sends a value unless the channel is full, and reports whether it did.
func offer[T any](c chan<- T, v T) bool {
	select {
	case c <- v:
		return true
	default:
		return false
	}
}
