package suite

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Port is a server port as specified in a test.
type Port struct {
	Protocol identity.Protocol
	Number   uint16 // the port, or the message type for ICMP
	Name     string // the name of a container port or of a Service's port, used instead of Number
}

// String returns a text such as "TCP/80", "TCP/http" or "ICMP/8".
func (p Port) String() string {
	if portless(p.Protocol) {
		return p.Protocol.Name() + "/0"
	}
	if p.Name != "" {
		return p.Protocol.String() + "/" + p.Name
	}
	return fmt.Sprintf("%s/%d", p.Protocol, p.Number)
}

// ParsePort parses a port such as "TCP/80", "UDP/dns" or "ICMP/8". "ICMP" alone means an echo
// request.
func ParsePort(s string) (Port, error) {
	protocolText, port, hasPort := strings.Cut(s, "/")
	protocol, err := identity.ParseProtocol(protocolText)
	// A protocol without ports is written as "GRE" or "47/0". A bare number such as "80" is rejected, instead of being read as
	// a protocol number.
	isBareNumber := strings.Trim(s, "0123456789") == ""
	wholeProtocol := port == "0" || (!hasPort && !isBareNumber)
	if err != nil || (portless(protocol) && !wholeProtocol) {
		return Port{}, fmt.Errorf("port %q: want PROTOCOL/PORT with TCP, UDP, SCTP or ICMP, for example TCP/80", s)
	}
	switch {
	case portless(protocol):
		return Port{Protocol: protocol}, nil
	case !hasPort && protocol == identity.ICMPv6:
		return Port{Protocol: protocol, Number: echo6}, nil
	case !hasPort && protocol == identity.ICMP:
		return Port{Protocol: protocol, Number: echo4}, nil
	case port == "":
		return Port{}, fmt.Errorf("port %q: want PROTOCOL/PORT, for example TCP/80", s)
	}
	n, err := strconv.ParseInt(port, 10, 64)
	if err != nil && protocol.HasPorts() {
		return Port{Protocol: protocol, Name: port}, nil
	}
	low, high := numberRange(protocol)
	if err != nil || n < low || n > high {
		return Port{}, fmt.Errorf("port %q: %s is not a number from %d to %d", s, port, low, high)
	}
	return Port{Protocol: protocol, Number: uint16(n)}, nil
}

// numberRange returns the valid ports of a protocol, or the message types for ICMP.
func numberRange(protocol identity.Protocol) (low, high int64) {
	if protocol.IsICMP() {
		return 0, 255
	}
	return 1, 65535
}

func portless(p identity.Protocol) bool { return !p.HasPorts() && !p.IsICMP() }

// Echo requests of ICMP (RFC 792) and ICMPv6 (RFC 4443).
const (
	echo4 = 8
	echo6 = 128
)

// forFamily converts ICMP to the version for the destination's address family, translating the type
// of an echo request. Other protocols are unchanged.
func forFamily(protocol identity.Protocol, port uint16, to netip.Addr) (identity.Protocol, uint16) {
	switch {
	case !protocol.IsICMP():
		return protocol, port
	case to.Is4() && protocol == identity.ICMPv6 && port == echo6:
		return identity.ICMP, echo4
	case to.Is4():
		return identity.ICMP, port
	case protocol == identity.ICMP && port == echo4:
		return identity.ICMPv6, echo6
	}
	return identity.ICMPv6, port
}
