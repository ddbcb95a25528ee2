//go:build !race

package firewall

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// sideOfForm returns a side that allows a peer on a port and the next one, unless the form is "closed".
func sideOfForm(form string, peer netip.Addr, port uint16) policy.Side {
	var entries []policy.Entry
	switch form {
	case "open":
		return policy.Side{}
	case "denial":
		return policy.Side{Denied: policy.ListOf(testEntry("10.9.0.1", identity.TCP, 22, 22))}
	case "exact":
		for _, p := range []uint16{port, port + 1} {
			entries = append(entries, testEntry(peer.String(), identity.TCP, p, p), testEntry(peer.String(), identity.UDP, p, p))
		}
	case "peer":
		entries = append(entries, testEntry(peer.String(), 0, 0, 0))
	case "block":
		entries = append(entries, testEntry("10.77.0.0/24", 0, 0, 0))
	}
	return policy.Side{Isolated: true, Entries: policy.ListOf(entries...)}
}

// tourOfPairs returns a sequence in which each item directly follows each other one.
func tourOfPairs[T any](items []T) (tour []T) {
	for i, a := range items {
		tour = append(tour, a)
		for _, b := range items[i+1:] {
			tour = append(tour, b, a)
		}
	}
	return tour
}

// TestChangeOfFormKeepsResponses changes each way to allow a call into each other one. Every change has calls on a port
// of its own, whose servers send first afterwards, so no other packet makes up for a missing record.
func TestChangeOfFormKeepsResponses(t *testing.T) {
	t.Parallel()
	type forms struct{ ingress, egress string }
	var all []forms
	for _, in := range []string{"open", "exact", "peer"} {
		for _, out := range []string{"open", "denial", "closed", "block"} {
			all = append(all, forms{in, out})
		}
	}
	tour := tourOfPairs(append(all, forms{"exact", "exact"}, forms{"block", "exact"}))

	for _, guarded := range []bool{true, false} {
		t.Run(fmt.Sprintf("guarded=%v", guarded), func(t *testing.T) {
			node := newTestNode(t)
			w, peer := node.workload(t), node.workload(t)
			if !guarded {
				w.unguarded()
			}

			var incoming, outgoing []idleCall
			for i, f := range tour {
				port := uint16(10000 + i)
				w.apply(t, policy.Enforce, policy.Sides{Ingress: sideOfForm(f.ingress, peer.v4, port), Egress: sideOfForm(f.egress, peer.v4, port)})
				if f.egress == "closed" {
					outgoing = nil
				}
				for _, c := range append(incoming, outgoing...) {
					if err := c.finish(); err != nil {
						t.Fatalf("from %+v to %+v: %v", tour[i-1], f, err)
					}
				}

				incoming = openIdleCalls(t, peer, w, port+1)
				if f.egress != "closed" {
					outgoing = openIdleCalls(t, w, peer, port+1)
				}
			}
		})
	}
}

// An idleCall has delivered its request, and waits for the response.
type idleCall struct{ client, server net.Conn }

// openIdleCalls returns a TCP connection and a UDP session.
func openIdleCalls(t *testing.T, client, server *testWorkload, port uint16) []idleCall {
	t.Helper()
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	to := netip.AddrPortFrom(server.v4, port)
	var tcp, udp idleCall
	var listener net.Listener
	var err error

	udp.client, err = client.dial("udp", to, kerneltest.Patience(true))
	check(err)
	check(netns.Enter(server.path, func() (err error) {
		if udp.server, err = net.DialUDP("udp", net.UDPAddrFromAddrPort(to), udp.client.LocalAddr().(*net.UDPAddr)); err == nil {
			listener, err = net.Listen("tcp", to.String())
		}
		return err
	}))
	defer listener.Close()
	tcp.client, err = client.dial("tcp", to, kerneltest.Patience(true))
	check(err)
	tcp.server, err = listener.Accept()
	check(err)

	calls := []idleCall{tcp, udp}
	for _, c := range calls {
		t.Cleanup(c.close)
		check(deliverByte(c.client, c.server))
	}
	return calls
}

// finish delivers the response, and closes the call.
func (c idleCall) finish() error {
	defer c.close()
	return deliverByte(c.server, c.client)
}

func (c idleCall) close() {
	c.client.Close()
	c.server.Close()
}

func deliverByte(from, to net.Conn) error {
	if _, err := from.Write([]byte(".")); err != nil {
		return err
	}
	_ = to.SetReadDeadline(time.Now().Add(kerneltest.Patience(true))) // Read reports a closed socket
	_, err := to.Read(make([]byte, 1))
	return err
}
