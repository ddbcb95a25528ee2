package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

func (s *State) virtual() bool { return s.Chain != nil && s.Chain.VirtualMachines }

// sandbox names the namespace that CNI gets for a pod: its own, or the one around its virtual machine.
func (s *State) sandbox(p *Pod) string {
	if s.virtual() && !p.HostNetwork {
		return p.NetNS + "-vm"
	}
	return p.NetNS
}

// Sandbox is the path of the namespace that CNI got for a pod.
func (l *Lab) Sandbox(p *Pod) string { return nsPath(l.sandbox(p)) }

// startMachine puts a pod behind its sandbox, as Kata Containers do (internetworking_model=tcfilter): traffic
// control there passes every frame on between eth0 and a tap, and the machine has the MAC and the addresses
// of eth0. The machine is a namespace here, and the tap a veth to it.
func (s *State) startMachine(p *Pod) error {
	if err := makeNamespace(p.NetNS, hostSettings); err != nil {
		return err
	}
	out, err := openPlace(s.sandbox(p))
	if err != nil {
		return err
	}
	defer out.close()
	in, err := openPlace(p.NetNS)
	if err != nil {
		return err
	}
	defer in.close()
	eth, err := out.LinkByName("eth0")
	if err != nil {
		return err
	}
	a := eth.Attrs()
	if err := out.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "tap0_kata", MTU: a.MTU}, PeerName: "eth0",
		PeerHardwareAddr: a.HardwareAddr, PeerNamespace: netlink.NsFd(in.fd)}); err != nil {
		return err
	}
	tap, err := out.LinkByName("tap0_kata")
	if err != nil {
		return err
	}
	if err := errors.Join(out.redirect(eth, tap), out.redirect(tap, eth), out.LinkSetUp(tap)); err != nil {
		return err
	}
	return in.settle(out, eth)
}

// redirect passes on every frame that comes in by one interface to the other.
func (p *place) redirect(from, to netlink.Link) error {
	ingress := &netlink.Ingress{QdiscAttrs: netlink.QdiscAttrs{
		LinkIndex: from.Attrs().Index, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_INGRESS}}
	if err := p.QdiscAdd(ingress); err != nil {
		return fmt.Errorf("ingress of %s: %w", from.Attrs().Name, err)
	}
	return p.FilterAdd(&netlink.U32{
		FilterAttrs: netlink.FilterAttrs{LinkIndex: from.Attrs().Index, Parent: ingress.Handle, Priority: 1, Protocol: unix.ETH_P_ALL},
		Actions:     []netlink.Action{netlink.NewMirredAction(to.Attrs().Index)},
	})
}

// settle gives the machine's eth0 the addresses and routes that the sandbox's has.
func (p *place) settle(from *place, eth netlink.Link) error {
	own, err := p.LinkByName("eth0")
	if err != nil {
		return err
	}
	if err := p.LinkSetUp(own); err != nil {
		return err
	}
	addrs, err := from.AddrList(eth, netlink.FAMILY_ALL)
	if err != nil {
		return err
	}
	for _, a := range addrs {
		if a.IP.IsLinkLocalUnicast() {
			continue // it makes its own, of the same MAC
		}
		if err := p.AddrAdd(own, &netlink.Addr{IPNet: a.IPNet, Flags: unix.IFA_F_NODAD}); err != nil {
			return fmt.Errorf("address %s: %w", a.IPNet, err)
		}
	}
	routes, err := from.RouteList(eth, netlink.FAMILY_ALL)
	if err != nil {
		return err
	}
	for _, r := range routes {
		if r.Gw == nil {
			continue // follows from the address
		}
		if err := p.RouteReplace(&netlink.Route{LinkIndex: own.Attrs().Index, Dst: r.Dst, Gw: r.Gw}); err != nil {
			return fmt.Errorf("route %s: %w", r, err)
		}
	}
	return nil
}

// machineSuffix ends the name of the table on the node that filters for a virtual machine.
const machineSuffix = "-vm"

// awaitMachines waits until the daemons filter for every virtual machine. They begin when the kernel reports its
// redirect. A real machine boots for much longer than that takes, but those of the lab can send at once.
func (s *State) awaitMachines(ctx context.Context) error {
	if !s.virtual() {
		return nil
	}
	for _, n := range s.Nodes {
		want := 0
		for _, p := range s.Pods {
			if p.Node == n.Name && !p.HostNetwork {
				want++
			}
		}

		err := s.awaitDaemon(ctx, n, func() error {
			var tables []byte
			err := netns.Enter(n.Path(), func() (err error) {
				tables, err = exec.CommandContext(ctx, "nft", "list", "tables").Output()
				return err
			})
			if got := bytes.Count(tables, []byte(machineSuffix+"\n")); err == nil && got < want {
				return fmt.Errorf("%d of %d virtual machines have rules", got, want)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
