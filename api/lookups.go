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
	Open       string   `json:"open,omitempty"`       // why it needs names that cannot be listed

	Names     []string `json:"names,omitempty"`     // existing names that it looked up, and that no lasting dnsName rule has
	Requested []string `json:"requested,omitempty"` // names that it looked up, and that a policy or shadow denies
}

// Lookups returns the outside names that services look up.
func (c *Client) Lookups(ctx context.Context) (Lookups, error) {
	return get[Lookups](ctx, c, PathLookups, nil)
}
