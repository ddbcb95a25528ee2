package gossip

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
)

// These documentation addresses (RFC 5737, RFC 3849) are used only to look up the default routes.
var (
	routeProbe4 = netip.MustParseAddrPort("192.0.2.1:9")
	routeProbe6 = netip.MustParseAddrPort("[2001:db8::1]:9")
)

// hasOnlyIPv6 reports whether the node is configured to listen on all IPv4 addresses but has only IPv6.
func hasOnlyIPv6(bind netip.Addr) bool {
	_, has4 := sourceTo(routeProbe4.Addr())
	_, has6 := sourceTo(routeProbe6.Addr())
	return bind == netip.IPv4Unspecified() && !has4 && has6
}

// advertised returns the address at which other nodes reach this one. It uses the first that exists of:
//   - the configured address;
//   - the address that the node listens on;
//   - the source address of the route to a seed, or of the default route;
//   - without seeds, the first global address of an interface.
//
// If there are seeds but no route, the network is not up yet, and an interface address could be that of a local bridge.
func advertised(ctx context.Context, c *Config) (netip.AddrPort, error) {
	if a := c.Advertise; a.IsValid() {
		return netip.AddrPortFrom(a.Addr(), cmp.Or(a.Port(), c.Bind.Port())), nil
	}
	if !c.Bind.Addr().IsUnspecified() {
		return c.Bind, nil
	}
	seeds, err := resolveSeeds(ctx, c.Seeds, c.Bind.Port())
	if err != nil {
		c.Log.Info("seeds are not all known yet", "err", err)
	}
	for _, to := range append(seeds, routeProbe4, routeProbe6) {
		if from, ok := sourceTo(to.Addr()); ok && reaches(c.Bind.Addr(), from) {
			return netip.AddrPortFrom(from, c.Bind.Port()), nil
		}
	}
	if len(c.Seeds) > 0 {
		return netip.AddrPort{}, errors.New("no route to any seed, and no default route; set cluster.advertise where none is to come")
	}
	own, err := interfaceAddrs()
	if err != nil {
		return netip.AddrPort{}, err
	}
	for _, a := range own {
		if reaches(c.Bind.Addr(), a) {
			return netip.AddrPortFrom(a, c.Bind.Port()), nil
		}
	}
	return netip.AddrPort{}, errors.New("no address that other nodes reach this one at; set cluster.advertise")
}

// reaches reports whether other nodes can reach a wildcard socket at an address. A socket bound to "::" receives both
// families.
func reaches(bind, a netip.Addr) bool {
	return !a.IsLoopback() && !a.IsLinkLocalUnicast() && (bind.Is6() || a.Is4())
}

// sourceTo returns the source address that the kernel would use for a destination. It sends no packet.
func sourceTo(to netip.Addr) (netip.Addr, bool) {
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, 9)))
	if err != nil {
		return netip.Addr{}, false // no route
	}
	defer conn.Close()
	from := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap().WithZone("")
	return from, from.IsGlobalUnicast()
}

// interfaceAddrs lists this host's addresses, IPv4 first.
func interfaceAddrs() ([]netip.Addr, error) {
	list, err := net.InterfaceAddrs()
	if err != nil {
		return nil, err
	}
	var out []netip.Addr
	for _, x := range list {
		if p, ok := x.(*net.IPNet); ok {
			if a, ok := netip.AddrFromSlice(p.IP); ok && a.Unmap().IsGlobalUnicast() {
				out = append(out, a.Unmap())
			}
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out, nil
}
