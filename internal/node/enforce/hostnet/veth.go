package hostnet

import (
	"errors"
	"fmt"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"
	vnetns "github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// ErrHostNamespace indicates that a request names the daemon's own namespace: rules there would be the
// node's, not a container's.
var ErrHostNamespace = errors.New("is the node's own: workloads on the host's network are not supported")

// OpenNamespace opens the namespace at path and makes sure that it is not the node's. The caller
// closes it.
func OpenNamespace(path string) (*os.File, error) {
	own, err := netns.IsOwn(path)
	if err != nil {
		return nil, err
	}
	if own {
		return nil, fmt.Errorf("network namespace %s: %w", path, ErrHostNamespace)
	}
	return netns.Open(path)
}

// Interfaces reads the MAC, the host end and any missing addresses of requested interfaces from the kernel. Host
// names in the request are not trusted, because a guard on the wrong interface would filter another workload.
func Interfaces(ns *os.File, wanted []api.CNIInterface) ([]firewall.Interface, error) {
	inside, err := netlink.NewHandleAt(vnetns.NsHandle(ns.Fd()), unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("netlink in %s: %w", ns.Name(), err)
	}
	defer inside.Close()
	out := make([]firewall.Interface, 0, len(wanted))
	for _, want := range wanted {
		link, err := inside.LinkByName(want.Name)
		if err != nil {
			return nil, fmt.Errorf("interface %s in %s: %w", want.Name, ns.Name(), err)
		}
		ifc := firewall.Interface{Name: want.Name, MAC: link.Attrs().HardwareAddr}
		if ifc.Addrs, err = Addresses(inside, link, want.Addrs); err != nil {
			return nil, fmt.Errorf("interface %s in %s: %w", want.Name, ns.Name(), err)
		}
		if ifc.Host, ifc.HostIndex, err = HostEnd(ns, link); err != nil {
			return nil, fmt.Errorf("interface %s in %s: %w", want.Name, ns.Name(), err)
		}
		out = append(out, ifc)
	}
	return out, nil
}

// HostEnd finds the other end of a veth in the daemon's own namespace. Each end must name the other's index, and the
// host's end must name the container's namespace. The name is empty for another kind of device, or for a veth that
// leads elsewhere.
func HostEnd(ns *os.File, link netlink.Link) (name string, index int, err error) {
	if link.Type() != "veth" || link.Attrs().ParentIndex == 0 {
		return "", 0, nil
	}
	host, err := netlink.LinkByIndex(link.Attrs().ParentIndex)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return "", 0, nil
	}
	if err != nil {
		return "", 0, err
	}
	id, err := netlink.GetNetNsIdByFd(int(ns.Fd()))
	if err != nil {
		return "", 0, err
	}
	a := host.Attrs()
	leadsBack := a.ParentIndex == link.Attrs().Index && id >= 0 && a.NetNsID == id
	if host.Type() != "veth" || !leadsBack {
		return "", 0, nil
	}
	return a.Name, a.Index, nil
}

// Addresses returns the addresses in the request, or those in the kernel if the request has none. It omits IPv6
// link-local addresses, which package firewall derives from the MAC.
func Addresses(inside *netlink.Handle, link netlink.Link, wanted []string) ([]netip.Addr, error) {
	var out []netip.Addr
	for _, s := range wanted {
		a, err := ParseAddr(s)
		if err != nil {
			return nil, err
		}
		out = append(out, a)
	}
	if len(out) > 0 {
		return out, nil
	}
	list, err := RetryDump(func() ([]netlink.Addr, error) { return inside.AddrList(link, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, err
	}
	for _, a := range list {
		if addr, ok := netip.AddrFromSlice(a.IP); ok && (addr.Unmap().Is4() || !addr.IsLinkLocalUnicast()) {
			out = append(out, addr.Unmap())
		}
	}
	return out, nil
}

// ParseAddr reads an address with or without a prefix length.
func ParseAddr(s string) (netip.Addr, error) {
	if p, err := netip.ParsePrefix(s); err == nil {
		return p.Addr().Unmap().WithZone(""), nil
	}
	a, err := netip.ParseAddr(s)
	if err != nil {
		return netip.Addr{}, fmt.Errorf("address %q: want an IP address, with or without prefix length", s)
	}
	return a.Unmap().WithZone(""), nil
}
