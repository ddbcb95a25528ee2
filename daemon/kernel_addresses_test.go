package daemon

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// advertise sends a router's advertisement of a prefix to all on the node's bridge (RFC 4861, 4.2 and 4.6.2).
func (n *node) advertise(prefix netip.Prefix) {
	n.t.Helper()
	ra := make([]byte, 16+32)
	ra[0], ra[4] = 134, 64
	binary.BigEndian.PutUint16(ra[6:], 1800)
	option := ra[16:]
	option[0], option[1], option[2], option[3] = 3, 4, byte(prefix.Bits()), 0xc0
	binary.BigEndian.PutUint32(option[4:], 7200)
	binary.BigEndian.PutUint32(option[8:], 3600)
	copy(option[16:], prefix.Addr().AsSlice())
	eventually(n.t, "the bridge has a link-local address", func() error {
		return in(n.ns, func() error {
			bridge, err := net.InterfaceByName("br0")
			if err != nil {
				return err
			}
			addrs, err := bridge.Addrs()
			for _, a := range addrs {
				ip := a.(*net.IPNet).IP
				if ip.To4() != nil || !ip.IsLinkLocalUnicast() {
					continue
				}
				conn, err := net.ListenPacket("ip6:ipv6-icmp", ip.String()+"%br0") // not before it was found to be free
				if err != nil {
					return err
				}
				defer conn.Close()
				_, err = ipv6.NewPacketConn(conn).WriteTo(ra, &ipv6.ControlMessage{HopLimit: 255, IfIndex: bridge.Index}, &net.IPAddr{IP: net.IPv6linklocalallnodes, Zone: "br0"})
				return err
			}
			return fmt.Errorf("none among %v: %v", addrs, err)
		})
	})
}

// sh runs a command in the pod's namespace.
func (p *pod) sh(command string) {
	p.n.t.Helper()
	if out, err := exec.Command("nsenter", "--net="+p.path(), "sh", "-c", command).CombinedOutput(); err != nil {
		p.n.t.Fatalf("%s: %s: %v %s", p.name, command, err, out)
	}
}

// within gives the pod's address of a prefix that is in use, once it is there.
func (p *pod) within(prefix netip.Prefix) (found netip.Addr) {
	p.n.t.Helper()
	h := p.handle()
	defer h.Close()
	eventually(p.n.t, fmt.Sprintf("%s has an address of %s", p.name, prefix), func() error {
		link, err := h.LinkByName("eth0")
		if err != nil {
			return err
		}
		list, err := h.AddrList(link, netlink.FAMILY_V6)
		if err != nil {
			return err
		}
		for _, x := range list {
			if a, _ := netip.AddrFromSlice(x.IP); prefix.Contains(a) && x.Flags&unix.IFA_F_TENTATIVE == 0 {
				found = a
				return nil
			}
		}
		return fmt.Errorf("not among %v", list)
	})
	return found
}

// TestAdvertisedAddresses: a pod may use the addresses that its kernel forms when a router advertises a prefix,
// of whatever kind, and no other of that prefix.
func TestAdvertisedAddresses(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string]string{
		"from the MAC":      "",
		"stable, temporary": "cd /proc/sys/net/ipv6/conf/eth0; echo 3 > addr_gen_mode; echo 2 > use_tempaddr; ip link set eth0 down; ip link set eth0 up",
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			d := n.start("defaultMode: enforce")
			web, cart := n.pod("web-1"), n.pod("cart-1")
			pods := []*pod{web, cart}
			for i := range 8 { // all form addresses at the same time
				pods = append(pods, n.pod(fmt.Sprintf("job-%d", i)))
			}
			for _, p := range pods {
				if settings != "" {
					p.sh(settings)
				}
			}
			d.add(pods...)
			cart.serve(8080)
			prefix := netip.MustParsePrefix("2001:db8:7::/64")
			n.advertise(prefix)
			from, to := web.within(prefix), cart.within(prefix)
			eventually(t, "TCP between "+from.String()+" and "+to.String(), func() error { return web.reaches(to, 8080) })
			for _, kind := range []string{"tamper", "spoof"} {
				for _, a := range d.alertsOf("") {
					if string(a.Kind) == kind {
						t.Errorf("an honest pod is blamed: %s", a.Reason)
					}
				}
			}

			web.sh("ip -6 addr flush dev eth0 scope global; ip addr add 2001:db8:7::bad/64 dev eth0 nodad")
			if err := web.reaches(to, 8080); err == nil {
				t.Error("a pod may use an address that it gave itself")
			}
		})
	}
}

// TestMACChangedAfterwards: a plugin behind ours in the chain, such as tuning, gives the interface another MAC.
func TestMACChangedAfterwards(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	web, cart := n.pod("web-1"), n.pod("cart-1")
	d.add(cart, web)
	web.sh("ip link set eth0 down; ip link set eth0 address 02:11:22:33:44:55; ip link set eth0 up")
	cart.serve(8080)
	eventually(t, "web has a network", func() error { return web.reaches(cart.v4, 8080) })
	d.kill()
	d = n.start()
	n.must(web.reaches(cart.v4, 8080))
	for _, a := range d.alertsOf("tamper") {
		if strings.Contains(a.Reason, "MAC") {
			t.Errorf("the runtime is blamed: %s", a.Reason)
		}
	}
}
