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

// maxMergedNames limits the names of an edge that merges many hosts, so that it fits into one entry of gossip.
const maxMergedNames = 128

// MergedNames returns the first names of an edge that merges many hosts. Each stands for another host.
func (e *Edge) MergedNames() (out []string) {
	if e.Server != (End{}) {
		return nil
	}
	for _, seen := range e.Names.Items {
		out = append(out, string(seen.What))
	}
	return out
}

// mergeNames adds the names of o. An edge for many hosts omits their aliases.
func (e *Edge) mergeNames(o *Edge, lim Limits) {
	switch {
	case e.Server != (End{}):
		e.Names.merge(o.Names, lim.Names)
	case o.Server.Name != "":
		e.Names.note(DNSName(o.Server.Name), o.First, maxMergedNames)
	default:
		e.Names.merge(o.Names, maxMergedNames)
	}
}
