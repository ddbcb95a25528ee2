//go:build !race

package firewall

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestDenyChangesLoseNothing adds and removes unrelated denials, and denials of the reverse direction, while allowed
// traffic is flowing.
func TestDenyChangesLoseNothing(t *testing.T) {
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
			outs := []policy.Sides{
				{}, denyOut(policy.Sides{}, churn(1)...), denyOut(egress(allBlocks()...), churn(2)...),
				denyOut(egress(allows(server)...), churn(3)[:2]...), denyOut(egress(append(churn(4), allows(server)...)...), churn(5)...),
				denyOut(egress(allBlocks()...), testEntry(server.v4.String(), identity.TCP, 22, 22)),
			}
			ins := []policy.Sides{
				{}, denyIn(policy.Sides{}, churn(1)...), denyIn(ingress(allBlocks()...), churn(2)...),
				denyIn(ingress(allows(client)...), churn(3)...), denyIn(ingress(append(churn(4), allows(client)...)...), churn(6)[3:]...),
			}
			// Denials of connections from the server to the client. None may affect the server's responses.
			mutes := [][]policy.Entry{nil, everything(client), allBlocks(), denyRanges(), churn(3)}
			for i := range 60 { // each transition occurs twice
				out, in := outs[i%len(outs)], ins[(i/2)%len(ins)]
				client.apply(t, policy.Enforce, denyIn(out, mutes[(i/3)%len(mutes)][:min(2, len(mutes[(i/3)%len(mutes)]))]...))
				server.apply(t, policy.Enforce, denyOut(in, mutes[i%len(mutes)]...))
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

// TestDenyLeaksNothing changes the reason why a connection is denied, and checks that no packet passes in between. With
// restarts, each change starts from a policy that was reconstructed from the kernel's rules.
func TestDenyLeaksNothing(t *testing.T) {
	t.Parallel()
	for _, restarts := range []bool{false, true} {
		t.Run(fmt.Sprintf("restarts=%v", restarts), func(t *testing.T) { testDenyLeaksNothing(t, restarts) })
	}
}

func testDenyLeaksNothing(t *testing.T, restarts bool) {
	node := newTestNode(t)
	client, server := node.workload(t), node.workload(t)
	var arrived atomic.Int64
	c := udpSocket(t, server, 99)
	go func() {
		for buf := make([]byte, 100); ; arrived.Add(1) {
			if _, err := c.Read(buf); errors.Is(err, net.ErrClosed) {
				return
			}
		}
	}()
	hole := testEntry(server.v4.String(), identity.UDP, 99, 99)
	rows := []policy.Sides{
		egress(), denyOut(egress(allBlocks()...), hole), egress(testEntry("10.78.0.0/16", 0, 0, 0)),
		denyOut(policy.Sides{}, allBlocks()...), egress(testEntry(server.v4.String(), identity.UDP, 53, 53)),
		denyOut(egress(allBlocks()...), everything(server)...), denyOut(egress(), hole),
		denyOut(egress(allBlocks()...), testEntry("10.77.0.0/25", identity.UDP, 90, 110)),
		denyOut(egress(testEntry("10.77.0.0/25", 0, 0, 0)), testEntry("10.77.0.0/26", identity.UDP, 80, 110)),
	}
	client.apply(t, policy.Enforce, rows[0])
	from := udpSocket(t, client, 4000)
	stop := make(chan struct{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case <-stop:
				return
			default:
				_, _ = from.WriteToUDPAddrPort([]byte("hello"), netip.AddrPortFrom(server.v4, 99))
			}
		}
	}()
	own := forger{t, client, server, client.ifc.MAC, client.v4, client.v6}
	frame := own.udp(99)
	changes := 150
	if restarts {
		changes = 40
	}
	for i := range changes {
		if restarts {
			client.close(t)
			client.open(t)
		}
		client.apply(t, policy.Enforce, rows[(i*i+i/3)%len(rows)])
		testFrame(t, client.path, "eth0", frame)
	}
	close(stop)
	<-done
	if n := arrived.Load(); n != 0 {
		t.Errorf("%d datagrams arrived that were denied all the while", n)
	}
	client.apply(t, policy.Enforce, egress(allBlocks()...))
	if _, err := from.WriteToUDPAddrPort([]byte("hello"), netip.AddrPortFrom(server.v4, 99)); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "it arrives when it is allowed", func() (any, bool) {
		got := arrived.Load()
		return got, got > 0
	})
}
