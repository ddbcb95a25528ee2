package rollout

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxListed is the number of names in a sentence. The table has all of them.
const maxListed = 8

// List joins names for a sentence.
func List(names []string) string { return count.List(names, maxListed) }

// EdgeText describes an edge. It names an outside server as the commands for the edge do.
func EdgeText(e api.Edge) string {
	e = apirow.ByName(e)
	return e.Client + " → " + e.Server + " " + portOf(e.Protocol, e.Port)
}

// list is [List] for services.
func (f *Facts) list(services []string) string { return List(f.Words.Names(services)) }

// edgeText is [EdgeText] with display names.
func (f *Facts) edgeText(e api.Edge) string {
	e.Client, e.Server = f.Words.End(e.Client), f.Words.End(e.Server)
	return EdgeText(e)
}

func (f *Facts) showID(value string) string { return proposal.ShownID(value, f.Words.Name) }

// question names a question in a sentence.
func (f *Facts) question(id string) string { return quote.Text(f.showID(id)) }

func (f *Facts) describe(e api.HeldEdge) string {
	return f.edgeText(e.Edge) + " needs a decision: " + e.Reason
}

// toOrFrom returns the word that describes the calls in a direction, as in "the calls to shop/db".
func toOrFrom(direction string) string {
	if direction == policy.Ingress.String() {
		return "to"
	}
	return "from"
}

func portOf(protocol string, port uint16) string {
	if protocol == api.ProtocolLookup {
		return protocol
	}
	return fmt.Sprintf("%s/%d", protocol, port)
}
