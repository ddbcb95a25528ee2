package flow

import (
	"strconv"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// PortName returns a text such as "TCP/443", "ICMP/8" or, for a protocol without ports, "protocol 47".
func PortName(p identity.Protocol, port uint16) string {
	if p.HasPorts() || p.IsICMP() {
		return p.String() + "/" + strconv.Itoa(int(port))
	}
	return "protocol " + p.String()
}
