package flowlog

import (
	"net/netip"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
)

// Usage is the result of one Read.
type Usage struct {
	// Seen has a Usage record for each allowed peer that recurred since the last Read. For TCP and SCTP, Count is the
	// number of new connections. For other protocols it is the number of packets from the client; of UDP datagrams,
	// only those that the rules evaluated are counted (see [nftnames.SeenSet]). Bytes is the size of those packets. The
	// first connection is omitted, because the flow log reported it.
	Seen []flow.Record
	// Denied has the same for denied peers. In alert mode that traffic passed, which the caller must take into account.
	Denied []flow.Record
	// Met has Late records for the elements that the flow log may have missed: those present at the first Read, and new
	// ones while Unheard is set. Their time is when the element was added or, for datagrams, last refreshed. The first
	// Read reports none if the table was without an owner, because its elements may be forged. An allowed one is then
	// reported when it counts another packet.
	Met []flow.Record
	// Sets has the fill level of each set.
	Sets []SetFill
	// Counters has the packets of each named counter since the table was created.
	Counters map[string]uint64
	// Untracked is the number of elements beyond the Meter's limit, whose increases are missing.
	Untracked int
}

// SetFill is the fill level of a dynamic set.
type SetFill struct {
	Set      string
	Elements int
	Size     int
	Most     netip.Addr // the peer with the most elements; invalid if none has many
	OfMost   int        // a lower bound on the number of elements of Most
}

// Full reports whether a set is within one percent of its limit, which allows for concurrent changes. New peers are
// then filtered, but neither reported nor counted.
func (f SetFill) Full() bool { return f.Size > 0 && f.Elements >= f.Size-f.Size/100 }

// ByPort reports whether f describes a per-port fallback set that has elements. In that case a reply set has
// overflowed, and some responses are matched by their local port instead of their peer.
func (f SetFill) ByPort() bool {
	return f.Elements > 0 && strings.HasPrefix(f.Set, nftnames.PortsPrefix)
}
