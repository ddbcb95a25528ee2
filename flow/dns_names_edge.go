package flow

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// DNSName is a name that a client looked up, in lower case and without the final dot.
type DNSName string

// Compare orders names.
func (n DNSName) Compare(o DNSName) int { return strings.Compare(string(n), string(o)) }

// NameList returns the DNS names and aliases that led to the server, starting with the server's own name. It is empty
// for an edge that merges many hosts, because no name applies to all of them.
func (e *Edge) NameList() (out []string) {
	outside := e.Server.Kind == identity.World || e.Server.Kind == identity.Network
	if !outside || e.Server == (End{}) {
		return nil
	}
	for _, seen := range e.Names.Items {
		if name := string(seen.What); name == e.Server.Name {
			out = slices.Insert(out, 0, name)
		} else {
			out = append(out, name)
		}
	}
	return out
}
