package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"

	"golang.org/x/net/ipv4"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// open makes a pod listen; from then on others may find it.
func (w *testbed) open(p *pod) error {
	for _, port := range p.svc.Ports {
		c, err := w.listen(p.netns, port.Protocol, port.Port)
		if err != nil {
			return fmt.Errorf("%s: %w", p, err)
		}
		p.close = append(p.close, c)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	p.ready = true
	return nil
}

// openOutside makes outside hosts, the node and the attackers' hosts listen.
func (w *testbed) openOutside() error {
	done := map[string]bool{}
	ports := map[string][]string{w.outside: {"TCP/443", "TCP/80", "UDP/53", "TCP/4444"}}
	for _, x := range w.g.External {
		where := w.outside
		if x.Address == "node" {
			where = w.nodeNS
		}
		ports[where] = append(ports[where], fmt.Sprintf("%s/%d", x.Protocol, x.Port))
	}
	for where, list := range ports {
		for _, pp := range list {
			if done[where+pp] {
				continue
			}
			done[where+pp] = true
			var port uint16
			proto, n, _ := strings.Cut(pp, "/")
			fmt.Sscan(n, &port)
			if _, err := w.listen(where, proto, port); err != nil { // open until the process ends
				return err
			}
		}
	}
	return nil
}

func (w *testbed) listen(ns, proto string, port uint16) (c io.Closer, err error) {
	var lc net.ListenConfig
	lc.SetMultipathTCP(false)
	err = netns.Enter("/run/netns/"+ns, func() error {
		if proto == "UDP" {
			pc, err := lc.ListenPacket(context.Background(), "udp4", fmt.Sprintf(":%d", port))
			if err != nil {
				return err
			}
			c = pc
			own := ipv4.NewPacketConn(pc)
			go w.serveUDP(own, port)
			return own.SetControlMessage(ipv4.FlagDst, true)
		}
		l, err := lc.Listen(context.Background(), "tcp4", fmt.Sprintf(":%d", port))
		if err == nil {
			c = l
			go serveTCP(l)
		}
		return err
	})
	return c, err
}

func serveTCP(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			buf := make([]byte, 64<<10)
			for {
				n, err := c.Read(buf)
				if err != nil {
					return
				}
				if buf[n-1] == '\n' { // a question, maybe after bulk
					if _, err := c.Write([]byte("answer\n")); err != nil {
						return
					}
				}
			}
		}()
	}
}

// serveUDP answers from the address that was asked, of which the outside has many.
func (w *testbed) serveUDP(c *ipv4.PacketConn, port uint16) {
	buf := make([]byte, 2048)
	for {
		n, asked, from, err := c.ReadFrom(buf)
		if err != nil {
			return
		}
		answer := buf[:n]
		if port == 53 {
			answer = w.answer(buf[:n])
		}
		if answer != nil && asked != nil {
			_, _ = c.WriteTo(answer, &ipv4.ControlMessage{Src: asked.Dst}, from)
		}
	}
}
