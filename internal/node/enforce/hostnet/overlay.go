package hostnet

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// EngineInterfaces describes the interfaces that the host created, and those on overlay networks. The peer of an
// overlay interface is in a namespace of the engine, so it is recognized by an address that the engine assigned.
func EngineInterfaces(path string, assigned []netip.Addr) ([]api.CNIInterface, error) {
	inside, err := OpenContainer(path)
	if err != nil {
		return nil, err
	}
	defer inside.Close()
	out, err := inside.hostInterfaces()
	if err != nil || len(assigned) == 0 {
		return out, err
	}
	addrs, err := RetryDump(func() ([]netlink.Addr, error) { return inside.AddrList(nil, netlink.FAMILY_ALL) })
	fromHost := len(out)
	for _, a := range addrs {
		if addr, _ := netip.AddrFromSlice(a.IP); !slices.Contains(assigned, addr.Unmap()) {
			continue
		}
		link, err := inside.LinkByIndex(a.LinkIndex)
		if err != nil || link.Type() != "veth" || link.Attrs().NetNsID < 0 {
			continue
		}
		name := link.Attrs().Name
		i := slices.IndexFunc(out, func(ifc api.CNIInterface) bool { return ifc.Name == name })
		switch {
		case i < 0:
			out = append(out, api.CNIInterface{Name: name, Addrs: []string{a.IP.String()}})
		case i >= fromHost: // another address of an overlay interface
			out[i].Addrs = append(out[i].Addrs, a.IP.String())
		}
	}
	return out, err
}
