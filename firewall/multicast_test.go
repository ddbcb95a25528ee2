package firewall

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// join returns a socket that is a member of a group and receives its own datagrams.
func (w *testWorkload) join(t *testing.T, group netip.AddrPort) (c *net.UDPConn) {
	t.Helper()
	network, level, option := "udp4", unix.SOL_IP, unix.IP_MULTICAST_LOOP
	if group.Addr().Is6() {
		network, level, option = "udp6", unix.SOL_IPV6, unix.IPV6_MULTICAST_LOOP
	}
	err := netns.Enter(w.path, func() (err error) {
		c, err = net.ListenMulticastUDP(network, nil, net.UDPAddrFromAddrPort(group))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	raw, err := c.SyscallConn()
	if err != nil || raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), level, option, 1) }) != nil || err != nil {
		t.Fatalf("enable multicast loopback: %v", err)
	}
	return c
}

// TestMulticast checks that an isolated workload can join a group and receives its own datagrams. Datagrams from other
// senders are subject to policy.
func TestMulticast(t *testing.T) {
	t.Parallel()
	for _, redirected := range []bool{false, true} {
		t.Run(fmt.Sprint("redirected=", redirected), func(t *testing.T) {
			t.Parallel()
			node := newTestNode(t)
			kerneltest.In(t, node.path, "ip", "link", "set", "br0", "type", "bridge", "mcast_snooping", "1")
			member, friend, stranger := node.workload(t), node.workload(t), node.workload(t)
			spec := member.spec(policy.Enforce, both(
				egress(testEntry("239.6.7.8", identity.UDP, 53, 53), testEntry("ff05::678", identity.UDP, 53, 53)), ingress(allows(friend)...)))
			spec.Redirected = redirected
			if _, err := member.open(t).Apply(Compile(spec)); err != nil {
				t.Fatal(err)
			}
			for _, address := range []string{"239.6.7.8", "ff05::678"} {
				group := netip.AddrPortFrom(netip.MustParseAddr(address), 53)
				own := member.join(t, group)
				wait.Text(t, "the bridge has the membership", member.ifc.Host+" grp "+address, func() string {
					return kerneltest.In(t, node.path, "bridge", "mdb")
				})
				for i, sender := range []*net.UDPConn{own, friend.join(t, group), stranger.join(t, group)} {
					text, want := strconv.Itoa(i), i < 2
					if _, err := sender.WriteToUDPAddrPort([]byte(text), group); err != nil || receives(own, text, want) != want {
						t.Errorf("%s, sender %d: error %v; want received = %v", address, i, err, want)
					}
				}
			}
		})
	}
}
