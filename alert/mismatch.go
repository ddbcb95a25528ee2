package alert

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// ProtocolTest configures the detection of an edge that changes its application protocol.
type ProtocolTest struct {
	Connections int // minimum number of connections with the earlier protocol; default 3
}

// Odd reports whether an edge has used its protocol often enough for a different one to be suspicious.
func (t ProtocolTest) Odd(was flow.Application) bool {
	setDefault(&t.Connections, 3)
	return was.Seen >= t.Connections
}

// Mismatch returns the alert for a connection whose protocol differs from that of its edge.
func Mismatch(c *Case, was, now string) Alert {
	a, k := connection(c)
	a.Kind = ProtocolMismatch
	a.Severity = High
	a.foldKey = "protocol of " + k.String()
	a.Reason = fmt.Sprintf("%s uses %s with %s, where %s previously always used %s", a.Client.name(), now, a.target(k), a.Client.service(), was)
	a.Advice = fmt.Sprintf("identify the program; if the service was replaced intentionally: %s",
		a.Suggest(command.AckAlert(idOf(actor(&a))), advice.Record))
	return a
}
