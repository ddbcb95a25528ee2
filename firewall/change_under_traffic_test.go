package firewall

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// stream exchanges small messages until it is stopped, and requires a response to each. UDP has no retransmission, so a
// single lost packet breaks the stream.
type stream struct {
	name  string
	conn  net.Conn
	count atomic.Int64
	err   error
	stop  context.CancelFunc
	done  sync.WaitGroup
	over  chan struct{}
}

// stream starts a stream from the workload. The test fails if it breaks before it is stopped.
func (w *testWorkload) stream(t testing.TB, network string, to netip.AddrPort) *stream {
	t.Helper()
	c, err := w.dial(network, to, kerneltest.Patience(true))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	s := &stream{name: network + " to " + to.String(), conn: c, stop: cancel, over: make(chan struct{})}
	s.done.Go(func() {
		defer close(s.over)
		for i := 0; ctx.Err() == nil; i++ {
			if !exchange(c, []byte(fmt.Sprintf("%08d", i)), kerneltest.Patience(true)) {
				s.err = fmt.Errorf("message %d did not come back", i)
				return
			}
			s.count.Add(1)
			time.Sleep(500 * time.Microsecond)
		}
	})
	t.Cleanup(func() { cancel(); s.done.Wait(); c.Close() })
	return s
}

func (s *stream) broken() bool {
	select {
	case <-s.over:
		return true
	default:
		return false
	}
}

// end stops the stream, and fails the test if it was broken.
func (s *stream) end(t testing.TB) {
	t.Helper()
	s.stop()
	s.done.Wait()
	if s.err != nil {
		t.Errorf("stream %s: %v", s.name, s.err)
	}
	if s.count.Load() < 20 {
		t.Errorf("stream %s: only %d messages", s.name, s.count.Load())
	}
}

// wait blocks until the stream has carried n more messages.
func (s *stream) wait(t testing.TB, n int64) {
	t.Helper()
	until := s.count.Load() + n
	wait.Until(t, "more messages on stream "+s.name, func() (any, bool) {
		got := s.count.Load()
		return got, got >= until
	})
}

func startStreams(t testing.TB, client, server *testWorkload) []*stream {
	var out []*stream
	for _, v6 := range []bool{false, true} {
		out = append(out, client.stream(t, "tcp", netip.AddrPortFrom(server.addr(v6), 80)),
			client.stream(t, "udp", netip.AddrPortFrom(server.addr(v6), 53)))
	}
	return out
}

// TestChangesLoseNothing changes sets and rules two hundred times under traffic that stays allowed.
func TestChangesLoseNothing(t *testing.T) {
	t.Parallel()
	for _, guarded := range []bool{true, false} {
		t.Run(fmt.Sprintf("guarded=%v", guarded), func(t *testing.T) {
			node := newTestNode(t)
			client, server := node.workload(t), node.workload(t)
			if !guarded {
				client.unguarded()
				server.unguarded()
			}
			server.serve(t, 80, 53)
			client.apply(t, policy.Learn, policy.Sides{})
			server.apply(t, policy.Learn, policy.Sides{})
			streams := startStreams(t, client, server)
			defer func() {
				if t.Failed() {
					for _, w := range []*testWorkload{client, server} {
						t.Log(kerneltest.In(t, w.path, "nft", "list", "ruleset"))
					}
				}
			}()
			for i := range 100 {
				out, in := egress(append(churn(i), allows(server)...)...), ingress(append(churn(i+7), allows(client)...)...)
				mode := policy.Enforce
				switch i % 10 {
				case 3:
					mode = policy.Learn
				case 5:
					mode = policy.AlertMode
				case 7:
					out, in = policy.Sides{}, ingress(testEntry("10.77.0.0/24", 0, 0, 0), testEntry("fd77::/64", 0, 0, 0))
				case 8:
					out, in = egress(append(allows(server), testEntry("10.77.0.0/24", identity.TCP, 1, 99))...), policy.Sides{}
				}
				client.apply(t, mode, both(out, ingress()))
				server.apply(t, mode, both(egress(), in))
				for _, s := range streams {
					if s.broken() {
						t.Fatalf("row %d: %s: %v", i, s.name, s.err)
					}
				}
				if i%10 == 0 {
					streams[i/10%4].wait(t, 1)
				}
			}
			for _, s := range streams {
				s.end(t)
			}
		})
	}
}

// TestMovedPermissionLosesNothing moves a permission between the sets of a client. Each request has a new socket, so that
// no cached verdict hides the sets, and the senders never pause, so that a commit finds some of them in the rules.
func TestMovedPermissionLosesNothing(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	client, server := node.workload(t), node.workload(t)
	server.serve(t, 80, 53)
	block := egress(testEntry("10.77.0.0/24", 0, 0, 0))
	other := testEntry("192.0.2.0/24", 0, 0, 0)
	forms := []policy.Sides{
		egress(other, testEntry(server.v4.String(), identity.UDP, 53, 53)),
		egress(other, testEntry(server.v4.String(), 0, 0, 0)),
	}
	client.apply(t, policy.Enforce, block)
	kerneltest.In(t, client.path, "sysctl", "-qw", "net.ipv4.ip_local_port_range=40000 40999") // each change lists the requests

	var done atomic.Bool
	var senders sync.WaitGroup
	defer senders.Wait()
	defer done.Store(true)
	for range 4 {
		senders.Go(func() {
			for !done.Load() {
				c, err := client.dial("udp", netip.AddrPortFrom(server.v4, 53), kerneltest.Patience(true))
				if err != nil {
					t.Error(err)
					return
				}
				if !exchange(c, []byte("x"), kerneltest.Patience(true)) {
					t.Errorf("the request from %s has no response", c.LocalAddr())
				}
				c.Close()
			}
		})
	}
	for i := range 60 {
		client.apply(t, policy.Enforce, forms[i%len(forms)])
		client.apply(t, policy.Enforce, block)
	}
}

// churn returns entries for unrelated peers that differ for each i.
func churn(i int) []policy.Entry {
	return []policy.Entry{
		testEntry(fmt.Sprintf("10.9.0.%d", i%200+1), identity.TCP, 443, 443),
		testEntry(fmt.Sprintf("10.8.%d.0/24", i%50), identity.TCP, uint16(1000+i), uint16(2000+i)),
		testEntry("10.8.0.0/16", identity.UDP, uint16(5000+i), uint16(5000+i)),
		testEntry(fmt.Sprintf("10.7.0.%d", i%100+1), 0, 0, 0),
		testEntry(fmt.Sprintf("fd99::%x:0/112", i%9), identity.TCP, 1, 1024),
	}
}

// TestEnforceKeepsResponses switches a server to enforce mode while its clients are allowed by a CIDR block. Its
// responses then depend on requests that were recorded before the switch.
func TestEnforceKeepsResponses(t *testing.T) {
	t.Parallel()
	for _, guarded := range []bool{true, false} {
		for _, sides := range []policy.Sides{egress(), both(egress(), ingress(testEntry("10.77.0.0/24", 0, 0, 0), testEntry("fd77::/64", 0, 0, 0)))} {
			t.Run(fmt.Sprintf("guarded=%v/ingress isolated=%v", guarded, sides.Ingress.Isolated), func(t *testing.T) {
				node := newTestNode(t)
				client, server := node.workload(t), node.workload(t)
				if !guarded {
					server.unguarded()
				}
				server.apply(t, policy.Learn, policy.Sides{})
				server.serve(t, 80, 53)
				server.talk(t, 8080)
				streams := startStreams(t, client, server)
				talker := client.listen(t, netip.AddrPortFrom(server.v4, 8080))
				for _, mode := range []policy.Mode{policy.Enforce, policy.AlertMode, policy.Enforce, policy.Learn, policy.Enforce} {
					server.apply(t, mode, sides)
					talker.more(t)
					for _, s := range streams {
						s.wait(t, 3)
					}
				}
				for _, s := range streams {
					s.end(t)
				}
			})
		}
	}
}

// TestChangeKeepsNewConnections opens connections while a change makes their responses depend on records. Each has a
// port of its own, so that no other connection records it.
func TestChangeKeepsNewConnections(t *testing.T) {
	t.Parallel()
	const firstPort, ports, rounds = 10000, 400, 5
	block := testEntry("10.77.0.0/24", 0, 0, 0)

	for _, guarded := range []bool{true, false} {
		t.Run(fmt.Sprintf("guarded=%v", guarded), func(t *testing.T) {
			node := newTestNode(t)
			client, server := node.workload(t), node.workload(t)
			if !guarded {
				server.unguarded()
			}
			sides := both(egress(), ingress(block))

			for round := range uint16(rounds) {
				first := firstPort + round*ports
				for i := range uint16(ports) {
					server.serve(t, first+i, 0)
				}
				server.apply(t, policy.AlertMode, sides)

				changed := make(chan error, 1)
				go func() {
					_, err := server.ns.Apply(Compile(server.spec(policy.Enforce, sides)))
					changed <- err
				}()
				var open []net.Conn
				for i := uint16(0); i < ports && len(changed) == 0; i++ {
					c, err := client.dial("tcp", netip.AddrPortFrom(server.v4, first+i), kerneltest.Patience(true))
					if err != nil {
						t.Error(err)
						break
					}
					t.Cleanup(func() { c.Close() })
					open = append(open, c)
				}
				if err := <-changed; err != nil {
					t.Fatal(err)
				}

				for _, c := range open {
					if !exchange(c, []byte("hello"), kerneltest.Patience(true)) {
						t.Fatalf("round %d: the connection to %v gets no response", round, c.RemoteAddr())
					}
					if n := retransmissions(t, c); n > 0 {
						t.Errorf("round %d: the connection to %v has sent %d segments again", round, c.RemoteAddr(), n)
					}
				}
			}
		})
	}
}

func retransmissions(t *testing.T, c net.Conn) uint32 {
	raw, err := c.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var info *unix.TCPInfo
	controlErr := raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	if err = errors.Join(err, controlErr); err != nil {
		t.Fatal(err)
	}
	return info.Total_retrans
}
