package resolve

import (
	"net/netip"
	"time"
)

// Resolution is what a DNS response has told one workload about an outside host.
type Resolution struct {
	Workload string // its ID
	Name     string // of the workload; empty from a node of an earlier release
	Asked    string // the name that it looked up: the host, or a name that leads to the host
	SRV      bool   // an SRV record is on the way, so the host does not get the rules for Asked

	// The other fields are zero if only the way from Asked to the host is known.
	Addr     netip.Addr
	Names    []string  // all names under which the workload knows Addr
	Targets  []string  // of the CNAME records that lead from Asked to Addr
	Replaced bool      // a newer answer lacks Addr
	Expires  time.Time // the end of its TTL
}
