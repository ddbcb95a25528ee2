package runtime

import (
	"net"
	"sync"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// resolver answers every question for an IPv4 address with that of the world, from another address there.
func (n *node) resolver() {
	n.t.Helper()
	n.serveDNS(n.worldPath(), "192.0.2.2:53")
}

// serveDNS runs that resolver at an address in a namespace.
func (n *node) serveDNS(path, address string) {
	n.t.Helper()
	var conn net.PacketConn
	if err := netns.Enter(path, func() (err error) {
		conn, err = net.ListenPacket("udp4", address)
		return err
	}); err != nil {
		n.t.Fatal(err)
	}
	var routine sync.WaitGroup
	routine.Go(func() {
		buf := make([]byte, 512)
		for {
			size, from, err := conn.ReadFrom(buf)
			if err != nil {
				return // closed
			}
			var m dnsmessage.Message
			if m.Unpack(buf[:size]) != nil || len(m.Questions) != 1 {
				continue
			}
			m.Response, m.RecursionAvailable, m.Additionals = true, true, nil
			if q := m.Questions[0]; q.Type == dnsmessage.TypeA {
				m.Answers = []dnsmessage.Resource{{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class, TTL: 60},
					Body: &dnsmessage.AResource{A: [4]byte{192, 0, 2, 1}}}}
			}
			if answer, err := m.Pack(); err == nil {
				_, _ = conn.WriteTo(answer, from) // who does not get it asks again
			}
		}
	})
	n.t.Cleanup(func() { _ = conn.Close(); routine.Wait() })
}
