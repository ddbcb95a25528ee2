package runtimes

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// maxPublished limits the published ports of one container.
const maxPublished = 4096

// PublishedPort is a port of the host that leads to a container.
type PublishedPort struct {
	Host     netip.AddrPort // an unspecified address stands for all addresses of its family
	Protocol string         // "tcp", "udp" or "sctp"
	Port     uint16         // in the container
}

// portMap maps "80/tcp" to the bindings of that port.
type portMap map[string][]struct{ HostIP, HostPort string }

// list returns the bindings in a stable order. It omits those whose host port Docker has yet to choose.
func (m portMap) list() (out []PublishedPort) {
	for key, bindings := range m {
		number, protocol, _ := strings.Cut(key, "/")
		port, err := strconv.ParseUint(number, 10, 16)
		if err != nil {
			continue
		}
		for _, b := range bindings {
			hostPort, err := strconv.ParseUint(b.HostPort, 10, 16)
			if err != nil || hostPort == 0 {
				continue
			}
			addrs := []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()}
			if a, err := netip.ParseAddr(b.HostIP); err == nil {
				addrs = []netip.Addr{a.Unmap().WithZone("")}
			}
			for _, a := range addrs {
				out = append(out, PublishedPort{netip.AddrPortFrom(a, uint16(hostPort)), cmp.Or(protocol, "tcp"), uint16(port)})
			}
		}
	}
	slices.SortFunc(out, func(a, b PublishedPort) int {
		return cmp.Or(cmp.Compare(a.Host.Port(), b.Host.Port()), a.Host.Compare(b.Host), strings.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Port, b.Port))
	})
	out = slices.Compact(out)
	return out[:min(len(out), maxPublished)]
}
