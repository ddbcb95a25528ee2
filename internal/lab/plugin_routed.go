package lab

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/containernetworking/cni/pkg/skel"
	types100 "github.com/containernetworking/cni/pkg/types/100"
	"github.com/vishvananda/netlink"
	vnetns "github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// What all pods of a Calico node have in common. No interface has the next hop's address: the node answers for it by
// proxy ARP.
var (
	routedMAC     = net.HardwareAddr{0xee, 0xee, 0xee, 0xee, 0xee, 0xee}
	routedNextHop = netip.MustParseAddr("169.254.1.1")
)

// makeRouted turns the veth pair of the ptp plugin into one like Calico's, and updates the result. IPv6 keeps the
// addresses and routes of ptp.
func makeRouted(args *skel.CmdArgs, r *types100.Result) error {
	if len(r.Interfaces) != 2 {
		return errors.New("result routed: want the ptp plugin before it")
	}
	host, err := netlink.LinkByName(r.Interfaces[0].Name)
	if err != nil {
		return err
	}
	name := fmt.Sprintf("cali%x", sha256.Sum256([]byte(args.ContainerID)))[:15]
	if err := routeHostEnd(host, name, r.IPs); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	r.Interfaces[0] = &types100.Interface{Name: name}
	r.Routes = nil
	for _, ip := range r.IPs {
		ip.Gateway = nil
		if ip.Address.IP.To4() != nil {
			ip.Address.Mask = net.CIDRMask(32, 32)
			err = errors.Join(err, routePodEnd(args, ip.Address))
		}
	}
	return err
}

// routeHostEnd renames the interface, which takes it down and so removes its routes and IPv6 addresses.
func routeHostEnd(host netlink.Link, name string, ips []*types100.IPConfig) error {
	err := errors.Join(netlink.LinkSetDown(host), netlink.LinkSetName(host, name), netlink.LinkSetHardwareAddr(host, routedMAC), netlink.LinkSetUp(host),
		setSysctls(map[string]string{"ipv4/conf/" + name + "/proxy_arp": "1", "ipv4/neigh/" + name + "/proxy_delay": "0"}))
	host.Attrs().Name = name
	for _, ip := range ips {
		pod, _ := netip.AddrFromSlice(ip.Address.IP)
		gateway, _ := netip.AddrFromSlice(ip.Gateway)
		pod = pod.Unmap()
		gateway = gateway.Unmap()
		address := &netlink.Addr{IPNet: ipNet(gateway, gateway.BitLen()), Flags: unix.IFA_F_NODAD}
		if pod.Is4() {
			err = errors.Join(err, netlink.AddrDel(host, address))
		} else {
			err = errors.Join(err, netlink.AddrReplace(host, address))
		}
		err = errors.Join(err, netlink.RouteReplace(&netlink.Route{LinkIndex: host.Attrs().Index, Dst: ipNet(pod, pod.BitLen()), Scope: unix.RT_SCOPE_LINK}))
	}
	return err
}

func routePodEnd(args *skel.CmdArgs, address net.IPNet) error {
	fd, err := vnetns.GetFromPath(args.Netns)
	if err != nil {
		return err
	}
	defer fd.Close()
	h, err := netlink.NewHandleAt(fd, unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer h.Close()
	eth, err := h.LinkByName(args.IfName)
	if err != nil {
		return err
	}
	old, err := h.AddrList(eth, netlink.FAMILY_V4)
	for i := range old {
		err = errors.Join(err, h.AddrDel(eth, &old[i])) // and with the last one, its routes
	}
	p := &place{h, fd}
	return errors.Join(err, h.AddrAdd(eth, &netlink.Addr{IPNet: &address}),
		p.route(eth, single(routedNextHop), netip.Addr{}, netip.Addr{}), p.route(eth, everywhere(true), routedNextHop, netip.Addr{}))
}
