package rollout

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// PortText formats a port as [api.ProposedRule] does.
func PortText(p *policy.Port) string {
	text := ProtocolOf(p)
	if p.Port != nil {
		text += "/" + p.Port.String()
	}
	if p.EndPort != nil {
		text += fmt.Sprintf("-%d", *p.EndPort)
	}
	return text
}

// ProtocolOf returns the protocol of a port, which defaults to TCP.
func ProtocolOf(p *policy.Port) string {
	if p.Protocol == identity.AnyProtocol {
		return identity.TCP.String()
	}
	return p.Protocol.String()
}

// maxListed is the number of names in a sentence. The table has all of them.
const maxListed = 8

// List joins names for a sentence.
func List(names []string) string { return count.List(names, maxListed) }

// Notef adds a note to the report.
func (r *Run) Notef(format string, args ...any) {
	r.Report.Notes = append(r.Report.Notes, fmt.Sprintf(format, args...))
}

// EdgeText describes an edge.
func EdgeText(e api.Edge) string {
	return e.Client + " → " + e.Server + " " + portOf(e.Protocol, e.Port)
}

// EdgeArgs returns the arguments that name an edge in a command.
func EdgeArgs(e api.Edge) string {
	return quote.Shell(e.Client) + " " + quote.Shell(e.Server) + " " + portOf(e.Protocol, e.Port)
}

func describe(e api.HeldEdge) string { return EdgeText(e.Edge) + " needs a decision: " + e.Reason }

func portOf(protocol string, port uint16) string { return fmt.Sprintf("%s/%d", protocol, port) }

// shellWords quotes the arguments of a command.
func shellWords(args []string) string {
	var words []string
	for _, arg := range args {
		words = append(words, quote.Shell(arg))
	}
	return strings.Join(slices.Compact(words), " ")
}
