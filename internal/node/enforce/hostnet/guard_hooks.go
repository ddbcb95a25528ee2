package hostnet

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/bulkhead-firewall/bulkhead/firewall"
)

// sharedHooks chooses the inet or bridge hooks for a veth whose netdev hooks cannot be used for the given reason.
func sharedHooks(veth *netlink.LinkAttrs, reason obstacle) (tcRedirect, error) {
	if veth.MasterIndex == 0 {
		return tcRedirect{Detour: firewall.ToRouting}, nil
	}
	unseen := func(cause string) (tcRedirect, error) {
		return unguarded(veth, func(hostEnd string) string { return reason(hostEnd) + ", and " + cause }), nil
	}
	master, err := netlink.LinkByIndex(veth.MasterIndex)
	if err != nil || master.Type() != "bridge" {
		return unseen(veth.Name + " is neither routed nor on a Linux bridge")
	}
	if !firewall.ToBridge.Supported() {
		return unseen("the bridge family (CONFIG_NF_TABLES_BRIDGE) is missing")
	}
	out := tcRedirect{Detour: firewall.ToBridge}
	addrs, err := firewall.NodeAddrs()
	for _, a := range addrs {
		linkLocal := a.Is6() && a.IsLinkLocalUnicast()
		if a.Link == veth.MasterIndex && !linkLocal {
			out.Gateways = append(out.Gateways, a.Addr)
		}
	}
	slices.SortFunc(out.Gateways, netip.Addr.Compare)
	return out, err
}

func (d tcRedirect) equal(o tcRedirect) bool {
	return d.Detour == o.Detour && d.Unseen == o.Unseen && slices.Equal(d.Gateways, o.Gateways)
}
