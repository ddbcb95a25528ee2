package alert

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// ProtocolTest says when another protocol on an edge is odd.
type ProtocolTest struct {
	Connections int // on which the former one was recognised before, and no other; default 3
}

// Odd says whether an edge that spoke one protocol is known well enough that another one is odd.
func (t ProtocolTest) Odd(was flow.Application) bool {
	if t.Connections <= 0 {
		t.Connections = 3
	}
	return was.Seen >= t.Connections
}

// Mismatch is about a connection that speaks another protocol than its edge always did.
func Mismatch(c *Case, was, now string) Alert {
	a, k := connection(c)
	a.Kind, a.Severity, a.cause = ProtocolMismatch, High, "protocol of "+k.String()
	a.Reason = fmt.Sprintf("%s uses %s with %s, where %s previously always used %s", a.Client.name(), now, a.target(k), k.Client, was)
	a.Advice = fmt.Sprintf("identify the program; if the service was replaced intentionally: bulkhead alerts ack %s", quote.Shell(idOf(actor(&a))))
	return a
}
