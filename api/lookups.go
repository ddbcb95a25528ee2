package api

import (
	"context"
)

// PathLookups reports the DNS lookups of services, from all nodes. GET returns [Lookups].
const PathLookups = "/v1/lookups"

// ProtocolLookup, as the protocol of an [ExplainRequest], asks whether the client may look up the server's DNS name.
const ProtocolLookup = "lookup"

// Lookups has the outside names that services look up.
type Lookups struct {
	Services []ServiceLookups `json:"services"`
	Missing  []MissingNode    `json:"missing,omitempty"` // nodes that did not answer, or whose daemon cannot filter lookups
}

// ServiceLookups describes the lookups of one service.
type ServiceLookups struct {
	Service    string   `json:"service"`
	Policies   []string `json:"policies,omitempty"`   // the active policies that have spec.lookups
	Restricted bool     `json:"restricted,omitempty"` // other names are stopped for all of its workloads
	Problem    string   `json:"problem,omitempty"`    // why a node does not apply the restriction
	StartSeen  bool     `json:"startSeen,omitempty"`  // its lookups were seen from the start of a workload
	Open       string   `json:"open,omitempty"`       // why no list can restrict its lookups

	Unaffected bool `json:"unaffected,omitempty"` // nodes are missing, but it has not run on them

	Names     []string `json:"names,omitempty"`     // existing names that it looked up, and that no lasting dnsName rule has
	Requested []string `json:"requested,omitempty"` // names that it looked up, and that a policy or shadow denies
	Blocked   []string `json:"blocked,omitempty"`   // those of Requested to which policy denies every recorded call
	Ruled     []string `json:"ruled,omitempty"`     // the patterns of its lasting dnsName rules
}

// DeniedLookup is a name that a service has looked up, and that policy denies. No connection follows such a lookup.
type DeniedLookup struct {
	Client string `json:"client"`
	Name   string `json:"name"`  // or a pattern, for many names under one domain
	State  string `json:"state"` // denied, or alerted if a mode or a trial lets it pass
	Reason string `json:"reason"`
	Trial  bool   `json:"trial,omitempty"` // it passes until a trial ends
	Rule   string `json:"rule,omitempty"`  // the Deny rule that would block a call to the name

	Acknowledged bool `json:"acknowledged,omitempty"` // as in Edge
}

// Lookups returns the outside names that services look up.
func (c *Client) Lookups(ctx context.Context) (Lookups, error) {
	return get[Lookups](ctx, c, PathLookups, nil)
}
