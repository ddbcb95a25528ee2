package rollout

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// maxListed is the number of names in a sentence. The table has all of them.
const maxListed = 8

// List joins names for a sentence.
func List(names []string) string { return count.List(names, maxListed) }

// EdgeText describes an edge.
func EdgeText(e api.Edge) string {
	return e.Client + " → " + e.Server + " " + portOf(e.Protocol, e.Port)
}

// CallOf names an edge in a command.
func CallOf(e api.Edge) command.Call {
	e = byName(api.HeldEdge{Edge: e}).Edge
	return command.Call{Client: e.Client, Server: e.Server, Protocol: e.Protocol, Port: e.Port}
}

func describe(e api.HeldEdge) string { return EdgeText(e.Edge) + " needs a decision: " + e.Reason }

func portOf(protocol string, port uint16) string {
	if protocol == api.ProtocolLookup {
		return protocol
	}
	return fmt.Sprintf("%s/%d", protocol, port)
}
