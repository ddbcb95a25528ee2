package daemon

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
)

// nobodyMayCallCart isolates shop/cart but for a friend, and lets shop/slow call nobody.
const nobodyMayCallCart = `
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: cart, namespace: shop}
spec:
  podSelector: {matchLabels: {app: cart}}
  policyTypes: [Ingress, Egress]
  ingress:
  - from: [{podSelector: {matchLabels: {app: friend}}}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: slow, namespace: shop}
spec:
  podSelector: {matchLabels: {app: slow}}
  policyTypes: [Egress]
`

// TestAlertsSayWhatWasDone verifies that each dropped connection raises one accurate alert. In a service that never
// learned, traffic that policy allows or does not select raises none.
func TestAlertsSayWhatWasDone(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start("defaultMode: enforce")
	cart, web, friend, other, slow := n.pod("cart-1"), n.pod("web-1"), n.pod("friend-1"), n.pod("friend-2"), n.pod("slow-1")
	d.add(cart, web, friend, other, slow)
	slow.serve(8080)
	cart.serve(8080)
	web.serve(8080)
	d.apply("", api.File{Name: "cart.yaml", Data: nobodyMayCallCart})

	n.must(friend.reaches(cart.v4, 8080))
	n.must(friend.reaches(web.v4, 8080))
	n.must(friend.verifies(cart.v4, 8080, soon()))
	n.must(reachesFromNode(n, cart))

	if web.reaches(cart.v4, 8080) == nil || web.reaches(cart.v6, 8080) == nil || web.verifies(cart.v4, 8080, silence()) == nil {
		t.Error("web reaches cart")
	}
	n.must(web.ping(cart.v4))
	for _, want := range []string{"TCP/8080", "UDP/8080", "ICMP/8"} {
		d.wantAlert(alert.DeniedBy, want, func(a alert.Alert) bool {
			return slices.ContainsFunc(a.Details.Edges, func(e alert.Edge) bool {
				return a.Client.Service == "shop/web" && e.Server == "shop/cart" && strings.HasPrefix(e.Reason, "shop/web-1 tried shop/cart on "+want+" and was blocked: ingress of shop/cart-1 is isolated")
			})
		})
	}
	n.must(friend.verifies(slow.v4, 8080, soon()))
	n.must(slow.send(8080, netip.AddrPortFrom(other.v4, 45678))) // who asked so long ago that nobody knows
	d.wantAlert(alert.DeniedBy, "about the answer", func(a alert.Alert) bool {
		return a.Client.Service == "shop/slow" && a.Severity == alert.Low && a.Port == 0 &&
			strings.HasPrefix(a.Reason, "shop/slow-1 sent shop/friend-2 a reply from UDP/8080 to a port that had sent no request")
	})
	n.must(web.advertiseRouter())
	d.wantAlert(alert.Spoof, "about the router", func(a alert.Alert) bool {
		return a.Reason == "shop/web-1 sent a router advertisement, which would make it its neighbours' router; the guard dropped it"
	})
	if all := d.alertsOf(""); len(all) != 3 {
		t.Errorf("%d alerts, want 3: %+v", len(all), all)
	}
}

func reachesFromNode(n *node, p *pod) error { return in(n.ns, func() error { return reachFrom(p) }) }

// ping sends one echo request.
func (p *pod) ping(to netip.Addr) error {
	return in(p.ns, func() error {
		c, err := net.Dial("ip4:icmp", to.String())
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = c.Write([]byte{8, 0, 0xf7, 0xfe, 0, 1, 0, 0})
		return err
	})
}

// send sends a datagram from any port of the pod's, as its kernel does.
func (p *pod) send(from uint16, to netip.AddrPort) error {
	return in(p.ns, func() error {
		c, err := net.Dial("ip4:udp", to.Addr().String())
		if err != nil {
			return err
		}
		defer c.Close()
		b := binary.BigEndian.AppendUint16(nil, from)
		b = binary.BigEndian.AppendUint16(b, to.Port())
		_, err = c.Write(append(b, 0, 9, 0, 0, 'x'))
		if errors.Is(err, unix.EPERM) {
			err = nil // the sender's own kernel says that it was dropped
		}
		return err
	})
}

// advertiseRouter sends a router advertisement to the pod's neighbours, as a frame.
func (p *pod) advertiseRouter() error {
	return in(p.ns, func() error {
		link, err := net.InterfaceByName("eth0")
		if err != nil {
			return err
		}
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW, 0)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		mac := link.HardwareAddr
		from := netip.AddrFrom16([16]byte{0: 0xfe, 1: 0x80, 8: mac[0] ^ 2, 9: mac[1], 10: mac[2], 11: 0xff, 12: 0xfe, 13: mac[3], 14: mac[4], 15: mac[5]}).As16()
		to := netip.MustParseAddr("ff02::1").As16()
		frame := slices.Concat([]byte{0x33, 0x33, 0, 0, 0, 1}, mac, []byte{0x86, 0xdd},
			[]byte{0x60, 0, 0, 0, 0, 16, 58, 255}, from[:], to[:], []byte{134, 0, 0, 0, 64, 0, 7, 8, 0, 0, 0, 0, 0, 0, 0, 0})
		sum := uint32(16 + 58)
		for _, part := range [][]byte{from[:], to[:], frame[54:]} {
			for i := 0; i < len(part); i += 2 {
				sum += uint32(binary.BigEndian.Uint16(part[i:]))
			}
		}
		for sum>>16 > 0 {
			sum = sum&0xffff + sum>>16
		}
		binary.BigEndian.PutUint16(frame[56:], ^uint16(sum))
		return unix.Sendto(fd, frame, 0, &unix.SockaddrLinklayer{Ifindex: link.Index, Halen: 6})
	})
}
