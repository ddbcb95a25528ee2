package story

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"
)

// A loopback is a connection within a pod, as an application has with its sidecar. It lasts as long as the pod.
type loopback struct{ client, server net.Conn }

// openLoopbacks connects a pod to itself over each family. The listeners stay open, because a server has one, and
// because they show Bulkhead which end has accepted.
func (p *pod) openLoopbacks() {
	for _, addr := range p.addrs {
		at := netip.IPv6Loopback()
		if addr.Is4() {
			at = netip.MustParseAddr("127.0.0.1")
		}

		p.enter(func() error {
			listener, err := net.Listen("tcp", netip.AddrPortFrom(at, sidecarPort).String())
			if err != nil {
				return err
			}
			p.open = append(p.open, listener)

			var l loopback
			if l.client, err = net.Dial("tcp", listener.Addr().String()); err != nil {
				return err
			}
			p.open = append(p.open, l.client)
			if l.server, err = listener.Accept(); err != nil {
				return err
			}
			p.open = append(p.open, l.server)
			p.loopbacks = append(p.loopbacks, l)
			return nil
		})
	}
}

// exchange sends a byte in each direction.
func (l loopback) exchange() error {
	for _, ends := range [][2]net.Conn{{l.client, l.server}, {l.server, l.client}} {
		if _, err := ends[0].Write([]byte(".")); err != nil {
			return err
		}
		must(ends[1].SetReadDeadline(time.Now().Add(longWait)))
		if _, err := io.ReadFull(ends[1], make([]byte, 1)); err != nil {
			return fmt.Errorf("no data: %w", err)
		}
	}
	return nil
}

// loopbacksStayOpen is the part of law 11 about the traffic of a pod with itself, whose verdict never changes. Only a
// fault counts as an application of the law, so that the counts still show whether a story had traffic in flight.
func (k *checker) loopbacksStayOpen(t *turn) {
	for _, s := range k.running() {
		for _, p := range s.pods {
			for _, l := range p.loopbacks {
				if err := l.exchange(); err != nil {
					k.require(t, "breaks-loopback", false, "the connection of %s with itself at %v: %v", p.name, l.server.LocalAddr(), err)
				}
			}
		}
	}
}
