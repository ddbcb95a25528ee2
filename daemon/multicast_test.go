package daemon

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
)

// joinGroup returns a socket that is a member of a multicast group.
func (p *pod) joinGroup(group netip.AddrPort) (c *net.UDPConn) {
	p.n.t.Helper()
	p.n.must(in(p.ns, func() (err error) {
		c, err = net.ListenMulticastUDP("udp", nil, net.UDPAddrFromAddrPort(group))
		return err
	}))
	p.n.t.Cleanup(func() { c.Close() })
	return c
}

// TestMulticastAcrossNodes: on a link that spans two nodes, an isolated member receives from allowed senders only.
func TestMulticastAcrossNodes(t *testing.T) {
	t.Parallel()
	a, b := dualStackNodes(t, "")
	a.n.asPod().sh("ip link add trunk up master br0 type veth peer name trunk netns " + b.n.name)
	b.n.asPod().sh("ip link set trunk up master br0")
	member, friend, stranger := a.dualStackPod("member-1", b), b.dualStackPod("friend-1", a), b.dualStackPod("stranger-1", a)
	a.isolate("member", ingressFrom("friend", 5701))
	b.isolate("friend", "egress: [{to: [{ipBlock: {cidr: 239.6.7.8/32}}, {ipBlock: {cidr: 'ff05::678/128'}}]}]")
	for _, address := range []string{"239.6.7.8", "ff05::678"} {
		group := netip.AddrPortFrom(mustAddr(address), 5701)
		receiver, denied, allowed := member.joinGroup(group), stranger.joinGroup(group), friend.joinGroup(group)
		send := func(c *net.UDPConn, text string) {
			_, err := c.WriteToUDPAddrPort([]byte(text), group)
			a.n.must(err)
		}
		for range 2 { // the link is certain to be up only in the second round
			eventually(t, "a datagram to "+address, func() error {
				send(denied, "denied")
				send(allowed, "allowed")
				a.n.must(receiver.SetReadDeadline(time.Now().Add(time.Second)))
				buf := make([]byte, 16)
				n, err := receiver.Read(buf)
				if err == nil && string(buf[:n]) != "allowed" {
					t.Fatalf("%s: received %q", address, buf[:n])
				}
				return err
			})
		}
	}
	a.wantAlert(alert.DeniedBy, "of the stranger", func(x alert.Alert) bool { return x.Client.Service == "shop/stranger" })
	for _, x := range a.alertsOf(alert.DeniedBy) {
		if x.Client.Service != "shop/stranger" {
			t.Errorf("unexpected alert: %+v", x)
		}
	}
}
