package identity

import (
	"fmt"
	"strconv"
	"strings"
)

// Protocol is an IANA protocol number (https://www.iana.org/assignments/protocol-numbers). Zero
// means all protocols in a rule, and never occurs in a flow.
type Protocol uint8

const (
	AnyProtocol Protocol = 0
	ICMP        Protocol = 1
	TCP         Protocol = 6
	UDP         Protocol = 17
	ICMPv6      Protocol = 58
	SCTP        Protocol = 132
)

// HasPorts reports whether the protocol has transport ports. For ICMP and ICMPv6, the port fields hold the message
// type.
func (p Protocol) HasPorts() bool { return p == TCP || p == UDP || p == SCTP }

// IsICMP reports whether p is ICMP or ICMPv6.
func (p Protocol) IsICMP() bool { return p == ICMP || p == ICMPv6 }

// String returns the name that policies use (TCP, UDP, SCTP, ICMP, ICMPv6), "any" for zero, or the number.
func (p Protocol) String() string {
	switch p {
	case AnyProtocol:
		return "any"
	case ICMP:
		return "ICMP"
	case TCP:
		return "TCP"
	case UDP:
		return "UDP"
	case ICMPv6:
		return "ICMPv6"
	case SCTP:
		return "SCTP"
	}
	return strconv.Itoa(int(p))
}

// portlessNames are the names that policies accept for protocols that are not filtered by port.
var portlessNames = map[Protocol]string{
	2:   "IGMP",
	4:   "IPIP",
	47:  "GRE",
	50:  "ESP",
	51:  "AH",
	89:  "OSPF",
	103: "PIM",
	112: "VRRP",
	115: "L2TP",
	136: "UDPLite",
}

// Name is like String, but also names common protocols without ports, such as GRE. Stored and
// replicated data use String, which older versions can parse.
func (p Protocol) Name() string {
	if name, ok := portlessNames[p]; ok {
		return name
	}
	return p.String()
}

// ParseProtocol parses a case-insensitive protocol name, or a number from 1 to 255.
func ParseProtocol(s string) (Protocol, error) {
	for _, p := range []Protocol{TCP, UDP, SCTP, ICMP, ICMPv6} {
		if strings.EqualFold(s, p.String()) {
			return p, nil
		}
	}
	for p, name := range portlessNames {
		if strings.EqualFold(s, name) {
			return p, nil
		}
	}
	n, err := strconv.ParseUint(s, 10, 8)
	if err != nil || n == 0 {
		return 0, fmt.Errorf("protocol %q: want TCP, UDP, SCTP, ICMP, ICMPv6 or a number from 1 to 255", s)
	}
	return Protocol(n), nil
}

// MarshalText encodes the protocol by name.
func (p Protocol) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText decodes the output of MarshalText.
func (p *Protocol) UnmarshalText(b []byte) error {
	if string(b) == "any" {
		*p = AnyProtocol
		return nil
	}
	v, err := ParseProtocol(string(b))
	*p = v
	return err
}
