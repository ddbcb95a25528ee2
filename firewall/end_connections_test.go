package firewall

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/tcptest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// talker is a connection on which only the server sends.
type talker struct {
	conn net.Conn
	got  tcptest.Inbox
	err  chan error
}

// talk makes the server send a message every two milliseconds to each client that connects to the port.
func (w *testWorkload) talk(t testing.TB, port uint16) {
	t.Helper()
	var l net.Listener
	err := netns.Enter(w.path, func() (err error) {
		l, err = net.Listen("tcp", fmt.Sprintf(":%d", port))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				for {
					if _, err := c.Write(tcptest.Message()); err != nil {
						return
					}
					time.Sleep(2 * time.Millisecond)
				}
			}()
		}
	}()
}

func (w *testWorkload) listen(t testing.TB, to netip.AddrPort) *talker {
	t.Helper()
	c, err := w.dial("tcp", to, kerneltest.Patience(true))
	if err != nil {
		t.Fatal(err)
	}
	k := &talker{conn: c, err: make(chan error, 1)}
	go func() {
		for {
			if err := k.got.Receive(c); err != nil {
				k.err <- err
				return
			}
		}
	}()
	t.Cleanup(func() { c.Close() })
	k.more(t)
	return k
}

// more waits until more data arrives.
func (k *talker) more(t testing.TB) {
	t.Helper()
	had := k.got.Count()
	wait.Until(t, fmt.Sprintf("%s: more comes after %d messages", k.conn.LocalAddr(), had), func() (any, bool) {
		got := k.got.Count()
		return got, got >= had+5
	})
}

// talkUDP makes the client send one UDP request, to which the server responds with an endless stream.
func (w *testWorkload) talkUDP(t testing.TB, client *testWorkload, port uint16) *talker {
	return talkUDP(t, w, client, w.v4, port)
}

func (w *testWorkload) talkUDP6(t testing.TB, client *testWorkload, port uint16) *talker {
	return talkUDP(t, w, client, w.v6, port)
}

func talkUDP(t testing.TB, w, client *testWorkload, at netip.Addr, port uint16) *talker {
	t.Helper()
	var l *net.UDPConn
	err := netns.Enter(w.path, func() (err error) {
		cfg := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
			return c.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1) })
		}}
		p, err := cfg.ListenPacket(context.Background(), "udp", netip.AddrPortFrom(at, port).String())
		if err == nil {
			l = p.(*net.UDPConn)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	k := &talker{}
	if k.conn, err = client.dial("udp", netip.AddrPortFrom(at, port), kerneltest.Patience(true)); err != nil {
		t.Fatal(err)
	}
	if _, err := k.conn.Write([]byte{1}); err != nil {
		t.Fatal(err)
	}
	from := k.conn.LocalAddr().(*net.UDPAddr).AddrPort()
	t.Cleanup(func() { l.Close(); k.conn.Close() })
	go func() {
		for {
			// sendto fails for a denied datagram, but the server must keep sending.
			if _, err := l.WriteToUDPAddrPort(tcptest.Message(), from); errors.Is(err, net.ErrClosed) {
				return
			}
			time.Sleep(2 * time.Millisecond)
		}
	}()
	go func() {
		for {
			if err := k.got.Receive(k.conn); errors.Is(err, net.ErrClosed) {
				return
			}
		}
	}()
	k.more(t)
	return k
}

// TestCut revokes the permission of one of two clients, at the client or at the server, while the server is sending.
func TestCut(t *testing.T) {
	t.Parallel()
	for _, guarded := range []bool{true, false} {
		for _, end := range []string{"server", "client", "both"} {
			t.Run(fmt.Sprintf("guarded=%v/%s", guarded, end), func(t *testing.T) { cutRow(t, guarded, end) })
		}
	}
}

func cutRow(t *testing.T, guarded bool, end string) {
	node := newTestNode(t)
	server, stays, goes := node.workload(t), node.workload(t), node.workload(t)
	for _, w := range []*testWorkload{server, stays, goes} {
		if !guarded {
			w.unguarded()
		}
		w.apply(t, policy.Learn, policy.Sides{})
	}
	server.talk(t, 80)
	to := netip.AddrPortFrom(server.v4, 80)
	kept, kept6 := stays.listen(t, to), stays.listen(t, netip.AddrPortFrom(server.v6, 80))
	cut, cut6 := goes.listen(t, to), goes.listen(t, netip.AddrPortFrom(server.v6, 80))
	dgram, keptDgram := server.talkUDP(t, goes, 53), server.talkUDP(t, stays, 53)
	dgram6, keptDgram6 := server.talkUDP6(t, goes, 53), server.talkUDP6(t, stays, 53)
	start := time.Now()
	if end != "client" {
		server.apply(t, policy.Enforce, both(egress(), ingress(allows(stays)...)))
	}
	if end != "server" {
		goes.apply(t, policy.Enforce, both(egress(), ingress()))
	}
	revoked, took := tcptest.Now(), time.Since(start)
	for _, k := range []*talker{cut, cut6} {
		select {
		case err := <-k.err:
			if end == "server" && !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("the peer of a cut connection: %v; want a reset", err)
			}
		case <-time.After(kerneltest.Patience(true)):
			t.Errorf("%s is not cut", k.conn.LocalAddr())
		}
		k.silent(t, revoked)
	}
	for _, k := range []*talker{dgram, dgram6} {
		k.silent(t, revoked)
	}
	for _, k := range []*talker{kept, kept6, keptDgram, keptDgram6} {
		k.more(t)
	}
	t.Logf("tightened in %v", took)
}

// TestCutHalfOpen checks that a revocation also ends a connection whose handshake is incomplete. The server's end
// belongs to no program yet, and the client's final ACK would establish it.
func TestCutHalfOpen(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	server, client := node.workload(t), node.workload(t)
	for _, w := range []*testWorkload{server, client} {
		w.apply(t, policy.Learn, policy.Sides{})
	}
	server.talk(t, 80)
	// The client does not receive the SYN-ACK.
	kerneltest.In(t, client.path, "nft", "table inet mute { chain c { type filter hook input priority -400; tcp flags & (syn|ack) == (syn|ack) drop; }; }")
	for _, v6 := range []bool{false, true} {
		done := make(chan struct{})
		go func() { // ends with its timeout
			defer close(done)
			if c, err := client.dial("tcp", netip.AddrPortFrom(server.addr(v6), 80), 2*time.Second); err == nil {
				c.Close()
				t.Errorf("%s: connected", familyName(v6))
			}
		}()
		t.Cleanup(func() { <-done })
	}
	half := func() (n int) {
		list, err := server.ns.sockets()
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range list.Open {
			if s.Local.Port() == 80 {
				n++
			}
		}
		return n
	}
	wait.Until(t, "both handshakes are half done", func() (any, bool) {
		got := half()
		return got, got == 2
	})
	server.apply(t, policy.Enforce, both(egress(), ingress()))
	if n := half(); n != 0 {
		t.Errorf("%d half-open connections are left", n)
	}
}

// TestNoCut checks that a kernel that cannot close connections blocks the revoked ones, and only those.
func TestNoCut(t *testing.T) {
	t.Parallel()
	for name, out := range map[string]policy.Sides{"egress isolated": egress(), "egress open": {}} {
		for _, before := range []policy.Mode{policy.Learn, policy.Enforce} {
			t.Run(name+"/"+before.String(), func(t *testing.T) {
				t.Parallel()
				node := newTestNode(t)
				client, other, server := node.workload(t), node.workload(t), node.workload(t)
				server.talk(t, 80)
				server.apply(t, policy.Learn, policy.Sides{})
				if server.ns.features.noCut {
					t.Fatal("this kernel was taken for one that cannot")
				}
				server.ns.features.noCut = true
				server.apply(t, before, both(out, ingress(slices.Concat(allows(client), allows(other))...)))
				four, six := netip.AddrPortFrom(server.v4, 80), netip.AddrPortFrom(server.v6, 80)
				revoked := []*talker{client.listen(t, four), client.listen(t, six)}
				kept := []*talker{other.listen(t, four), other.listen(t, six), server.listen(t, four), server.listen(t, netip.MustParseAddrPort("127.0.0.1:80"))}
				server.apply(t, policy.Enforce, both(out, ingress(allows(other)...)))
				applied := tcptest.Now()
				for _, k := range revoked {
					k.silent(t, applied)
					select {
					case err := <-k.err:
						t.Errorf("it was ended: %v", err)
					default:
					}
				}
				for _, k := range kept {
					k.more(t)
				}
				server.apply(t, policy.Enforce, both(out, ingress(allows(client)...)))
				client.listen(t, four)
			})
		}
	}
}
