package firewall

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/google/gopacket"
	"github.com/google/gopacket/layers"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestReject checks that a denied client gets an immediate error from whichever end denies it: a reset for TCP, and an
// ICMP error otherwise. Without a guard, ingress always uses ICMP. No connection tracking is enabled.
func TestReject(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	client, server := node.workload(t), node.workload(t)
	server.serve(t, 80, 53)
	// Disable the kernel's limit of one ICMP error per second and peer (icmp(7)).
	kerneltest.In(t, server.path, "sysctl", "-qw", "net.ipv4.icmp_ratelimit=0", "net.ipv6.icmp.ratelimit=0")
	for _, guarded := range []bool{true, false} {
		if !guarded {
			for _, w := range []*testWorkload{client, server} {
				w.unguarded()
			}
		}
		for _, row := range []struct {
			name           string
			client, server policy.Sides
			reset          bool
		}{
			{"egress", sample.Rejecting(both(egress(), ingress())), policy.Sides{}, true},
			{"egress denies", sample.Rejecting(denyOut(policy.Sides{}, everything(server)...)), policy.Sides{}, true},
			{"ingress", policy.Sides{}, sample.Rejecting(both(egress(), ingress())), guarded},
			{"ingress, egress open", policy.Sides{}, sample.Rejecting(ingress()), true},
			{"ingress denies", policy.Sides{}, sample.Rejecting(denyIn(both(egress(), policy.Sides{}), everything(client)...)), guarded},
			{"ingress, client isolated", both(egress(allows(server)...), ingress()), sample.Rejecting(both(egress(), ingress())), guarded},
		} {
			t.Run(fmt.Sprintf("guarded=%v/%s", guarded, row.name), func(t *testing.T) {
				client.apply(t, policy.Enforce, row.client)
				server.apply(t, policy.Enforce, row.server)
				for _, v6 := range []bool{false, true} {
					prohibited := unix.EHOSTUNREACH // net/ipv4/icmp.c: icmp_err_convert
					if v6 {
						prohibited = unix.EACCES // net/ipv6/icmp.c: tab_unreach
					}
					refused := prohibited
					if row.reset {
						refused = unix.ECONNREFUSED
					}
					ports := []uint16{80, 81} // 80 listens, 81 does not
					if row.client.Egress.Isolated && row.client.Egress.Entries.Len() > 0 {
						ports = ports[:1] // the server never sees a connection that the client's rules deny
					}
					for _, port := range ports {
						_, err := client.dial("tcp", netip.AddrPortFrom(server.addr(v6), port), kerneltest.Patience(true))
						if !errors.Is(err, refused) {
							t.Errorf("%s TCP/%d: %v, want %v", familyName(v6), port, err, refused)
						}
					}
					wantErr := prohibited
					if row.client.Egress.OnDeny == policy.Reject {
						wantErr = unix.EPERM // for a datagram, the send call itself fails
					}
					if err := client.udpError(t, server.addr(v6)); !errors.Is(err, wantErr) {
						t.Errorf("%s UDP: %v, want %v", familyName(v6), err, wantErr)
					}
				}
				for _, w := range []*testWorkload{client, server} {
					if err := w.ns.Check(); err != nil {
						t.Error(err)
					}
					if n := tracked(t, w.path); n != 0 {
						t.Errorf("%d connections are tracked", n)
					}
				}
			})
		}
	}
}

// udpError sends a datagram from a connected socket and returns the resulting error.
func (w *testWorkload) udpError(t testing.TB, to netip.Addr) error {
	t.Helper()
	c, err := w.dial("udp", netip.AddrPortFrom(to, 53), kerneltest.Patience(true))
	if err != nil {
		return err
	}
	defer c.Close()
	_ = c.SetDeadline(deadline(true))
	if _, err := c.Write([]byte("hello")); err != nil {
		return err
	}
	_, err = c.Read(make([]byte, 10))
	return err
}

// TestRejectIsBounded checks that rejections are rate limited during a scan, and that the excess is dropped.
func TestRejectIsBounded(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	client, server := node.workload(t), node.workload(t)
	client.apply(t, policy.Enforce, policy.Sides{})
	server.apply(t, policy.Enforce, sample.Rejecting(both(egress(), ingress())))
	f := forger{t: t, from: client, to: server, mac: client.ifc.MAC, v4: client.v4, v6: client.v6}
	const scanned = 2000
	var scan [][]byte
	for port := range uint16(scanned) {
		scan = append(scan, f.syn(4000, port+1))
	}
	fd := client.sniffer(t)
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 16<<20); err != nil { // large enough for the whole scan and its responses
		t.Fatal(err)
	}
	begin := time.Now()
	testFrame(t, client.path, "eth0", scan...)
	resets := countResets(fd, server.v4)
	most := 2*ruleset.RejectsPerSecond + int(time.Since(begin).Seconds()+1)*ruleset.RejectsPerSecond
	t.Logf("%d resets for %d ports in %v", resets, scanned, time.Since(begin))
	if resets == 0 || resets > most || resets > scanned*3/4 {
		t.Errorf("%d resets for %d ports, want some and at most %d", resets, scanned, most)
	}
}

// syn returns a frame with a SYN without options.
func (f forger) syn(sport, dport uint16) []byte {
	ip := f.ip4(layers.IPProtocolTCP)
	s := &layers.TCP{SrcPort: layers.TCPPort(sport), DstPort: layers.TCPPort(dport), SYN: true, Seq: 7, Window: 1000}
	_ = s.SetNetworkLayerForChecksum(ip)
	return f.build(f.ether(layers.EthernetTypeIPv4), ip, s)
}

// countResets counts the resets from an address until no more frames arrive.
func countResets(fd int, from netip.Addr) int {
	tv := unix.NsecToTimeval(int64(kerneltest.Patience(false)))
	_ = unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &tv)
	buf, n := make([]byte, 200), 0
	for {
		got, _, err := unix.Recvfrom(fd, buf, 0)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return n
		}
		if isReset(buf[:got], from) {
			n++
		}
	}
}

func isReset(frame []byte, from netip.Addr) bool {
	p := gopacket.NewPacket(frame, layers.LayerTypeEthernet, gopacket.DecodeOptions{NoCopy: true, Lazy: true})
	ip, _ := p.Layer(layers.LayerTypeIPv4).(*layers.IPv4)
	tcp, _ := p.Layer(layers.LayerTypeTCP).(*layers.TCP)
	return ip != nil && tcp != nil && tcp.RST && ip.SrcIP.Equal(net.IP(from.AsSlice()))
}

// TestNoOtherResets checks that the guard passes only one reset for each denied SYN, to its sender, and without data.
func TestNoOtherResets(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	victim, attacker := node.workload(t), node.workload(t)
	victim.apply(t, policy.Enforce, policy.Sides{})
	sides := both(egress(), ingress())
	sides.Ingress.OnDeny = policy.Reject
	attacker.apply(t, policy.Enforce, sides)
	f := forger{t: t, from: attacker, to: victim, mac: attacker.ifc.MAC, v4: attacker.v4, v6: attacker.v6}
	asks := forger{t: t, from: victim, to: attacker, mac: victim.ifc.MAC, v4: victim.v4, v6: victim.v6}
	reset := func(sport, dport uint16, seq uint32, data string) []byte {
		ip := f.ip4(layers.IPProtocolTCP)
		s := &layers.TCP{SrcPort: layers.TCPPort(sport), DstPort: layers.TCPPort(dport), RST: true, ACK: true, Seq: seq, Ack: 8}
		_ = s.SetNetworkLayerForChecksum(ip)
		return f.build(f.ether(layers.EthernetTypeIPv4), ip, s, gopacket.Payload(data))
	}
	// Keep the attacker's kernel from responding, so that the forged reset is the first response.
	kerneltest.Load(t, attacker.path, "table inet quiet {\n chain in {\n type filter hook input priority -300;\n tcp flags syn drop\n }\n}")
	for _, row := range []struct {
		name  string
		asked bool
		frame []byte
		want  int // how many of two such frames arrive
	}{
		{"without a SYN", false, reset(80, 4000, 0, ""), 0},
		{"once for a request", true, reset(80, 4001, 0, ""), 1},
		{"with data", true, reset(80, 4002, 0, "secret"), 0},
		{"with a sequence number", true, reset(80, 4003, 12345, ""), 0},
		{"from another port", true, reset(81, 4004, 0, ""), 0},
	} {
		t.Run(row.name, func(t *testing.T) {
			fd := victim.sniffer(t)
			if row.asked {
				port := binary.BigEndian.Uint16(row.frame[14+20+2:])
				testFrame(t, victim.path, "eth0", asks.syn(port, 80))
			}
			for range 2 {
				testFrame(t, attacker.path, "eth0", row.frame)
			}
			if n := countResets(fd, attacker.v4); n != row.want {
				t.Errorf("%d resets arrived, want %d", n, row.want)
			}
		})
	}
}

// TestRejectOrDrop switches a side between Reject and Drop. Each switch must be incremental and take effect
// immediately.
func TestRejectOrDrop(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	client, server := node.workload(t), node.workload(t)
	server.serve(t, 80, 0)
	server.apply(t, policy.Enforce, policy.Sides{})
	client.apply(t, policy.Enforce, egress())
	to := netip.AddrPortFrom(server.v4, 80)
	for range 3 {
		client.apply(t, policy.Enforce, sample.Rejecting(egress()))
		if _, err := client.dial("tcp", to, kerneltest.Patience(true)); !errors.Is(err, unix.ECONNREFUSED) {
			t.Errorf("Reject: %v", err)
		}
		client.apply(t, policy.Enforce, egress())
		var e net.Error
		if _, err := client.dial("tcp", to, kerneltest.Patience(false)); !errors.As(err, &e) || !e.Timeout() {
			t.Errorf("Drop: %v", err)
		}
		client.apply(t, policy.AlertMode, sample.Rejecting(egress()))
		if !client.talks("tcp", to, kerneltest.Patience(true)) {
			t.Error("mode alert rejects")
		}
	}
}
