package firewall

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// acceptOnce returns both ends of a connection whose listener is closed.
func acceptOnce(t *testing.T, client, server *testWorkload, port uint16) (dialed, accepted net.Conn) {
	t.Helper()
	dialed, accepted, l := acceptFirst(t, client, server, port)
	l.Close()
	return dialed, accepted
}

// acceptFirst returns both ends of the first connection of a new listener.
func acceptFirst(t *testing.T, client, server *testWorkload, port uint16) (dialed, accepted net.Conn, l net.Listener) {
	t.Helper()
	to := netip.AddrPortFrom(server.v4, port)
	err := netns.Enter(server.path, func() (err error) {
		l, err = net.Listen("tcp", to.String())
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	if dialed, err = client.dial("tcp", to, kerneltest.Patience(true)); err == nil {
		accepted, err = l.Accept()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dialed.Close(); accepted.Close() })
	return dialed, accepted, l
}

func deliver(from, to net.Conn) error {
	message := []byte("part")
	if _, err := from.Write(message); err != nil {
		return err
	}
	_ = to.SetDeadline(deadline(true))
	_, err := io.ReadFull(to, message)
	return err
}

// A server without a listener keeps its clients when its egress is restricted, and loses them when its ingress is.
func TestDrainingServer(t *testing.T) {
	t.Parallel()
	for _, guarded := range []bool{true, false} {
		for _, port := range []uint16{80, 50051} {
			t.Run(fmt.Sprintf("guarded=%v/%d", guarded, port), func(t *testing.T) {
				node := newTestNode(t)
				server, peer := node.workload(t), node.workload(t)
				if !guarded {
					server.unguarded()
				}
				server.apply(t, policy.Learn, policy.Sides{})
				client, request := acceptOnce(t, peer, server, port)
				pooled, backend := acceptOnce(t, server, peer, 80)

				for i, sides := range []policy.Sides{egress(allows(peer)...), egress()} {
					server.apply(t, policy.Enforce, sides)
					if err := deliver(request, client); err != nil {
						t.Fatalf("step %d: the request in flight: %v", i, err)
					}
				}
				if err := deliver(pooled, backend); !errors.Is(err, syscall.ECONNABORTED) {
					t.Errorf("the revoked outgoing connection: %v", err)
				}
				server.apply(t, policy.Enforce, both(egress(), ingress()))
				if err := deliver(request, client); !errors.Is(err, syscall.ECONNABORTED) {
					t.Errorf("the revoked incoming connection: %v", err)
				}
			})
		}
	}
}

// A permission for all ports of a peer matches the ephemeral port of a connection in the opposite direction.
func TestWidePermissionKeepsOnlyItsDirection(t *testing.T) {
	t.Parallel()
	for _, guarded := range []bool{true, false} {
		for _, revoked := range []policy.Direction{policy.Ingress, policy.Egress} {
			t.Run(fmt.Sprintf("guarded=%v/%v", guarded, revoked), func(t *testing.T) {
				node := newTestNode(t)
				w, peer := node.workload(t), node.workload(t)
				if !guarded {
					w.unguarded()
				}
				allPorts := policy.Entry{Peer: netip.PrefixFrom(peer.v4, 32)}
				w.apply(t, policy.Enforce, both(egress(allPorts), ingress(allPorts)))
				client, incoming, _ := acceptFirst(t, peer, w, 80)
				outgoing, server, _ := acceptFirst(t, w, peer, 80)

				next := both(egress(allPorts), ingress())
				if revoked == policy.Egress {
					next = both(egress(), ingress(allPorts))
				}
				w.apply(t, policy.Enforce, next)

				results := map[policy.Direction]error{policy.Ingress: deliver(incoming, client), policy.Egress: deliver(outgoing, server)}
				for d, err := range results {
					if d == revoked && !errors.Is(err, syscall.ECONNABORTED) || d != revoked && err != nil {
						t.Errorf("the connection of %v: got %v, want it closed: %t", d, err, d == revoked)
					}
				}
			})
		}
	}
}

func TestKernelShowsOrigin(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	client, server := node.workload(t), node.workload(t)
	fill := func(c net.Conn) error {
		_ = c.SetWriteDeadline(time.Now().Add(50 * time.Millisecond))
		_, _ = c.Write(make([]byte, 8<<20)) // the peer reads nothing
		return nil
	}
	states := []func(a, b net.Conn) error{
		func(_, _ net.Conn) error { return nil },
		func(a, b net.Conn) error { return errors.Join(deliver(a, b), deliver(b, a)) },
		func(a, b net.Conn) error { return errors.Join(deliver(a, b), a.(*net.TCPConn).CloseWrite()) },
		func(a, b net.Conn) error { return errors.Join(deliver(b, a), b.(*net.TCPConn).CloseWrite()) },
		func(a, b net.Conn) error { return errors.Join(fill(a), fill(b), b.(*net.TCPConn).CloseWrite()) },
	}
	for i, enter := range states {
		if err := enter(acceptOnce(t, client, server, uint16(40000+i))); err != nil {
			t.Fatal(err)
		}
	}

	for w, want := range map[*testWorkload]sockdiag.Origin{client: sockdiag.Dialed, server: sockdiag.Accepted} {
		d, err := sockdiag.OpenPath(w.path)
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		sockets, err := d.TCPWithOrigins()
		if err != nil || len(sockets.Open) != len(states) {
			t.Fatalf("%d sockets, %v", len(sockets.Open), err)
		}
		for _, s := range sockets.Open {
			if s.Origin != want {
				t.Errorf("%s to %s: origin %d, want %d", s.Local, s.Remote, s.Origin, want)
			}
		}
	}
}
