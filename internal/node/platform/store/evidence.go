package store

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Evidence counts the connections of the workloads that a shadow selects, by their verdicts with and without
// all shadows.
type Evidence struct {
	Text  Hash      `json:"text"` // of the shadow; a change of the text restarts the evidence
	Since time.Time `json:"since"`

	Passed  uint64 `json:"passed"`  // allowed by both
	Denied  uint64 `json:"denied"`  // allowed only by the active policies
	Opened  uint64 `json:"opened"`  // allowed by the shadows only
	Refused uint64 `json:"refused"` // denied by both
	Beyond  uint64 `json:"beyond,omitempty"`

	Edges  []ShadowEdge   `json:"edges,omitempty"`
	Phases []ServicePhase `json:"phases,omitempty"`

	After uint64 `json:"after,omitempty"` // the number of connections after which it is promoted automatically; 0: never
}

// ShadowEdge is an edge on which a shadow and the active policies differ.
type ShadowEdge struct {
	ShadowKey
	Count    uint64    `json:"count"`
	First    time.Time `json:"first"`
	Last     time.Time `json:"last"`
	Examples []string  `json:"examples,omitempty"`
	Reason   string    `json:"reason"`
}

// ShadowKey identifies a ShadowEdge.
type ShadowKey struct {
	flow.Key
	AtServer bool `json:"atServer,omitempty"` // the end that the shadow selects: the server's ingress, else the client's egress
	Opened   bool `json:"opened,omitempty"`
}

// ServicePhase records which phases of a service's life a shadow has seen.
type ServicePhase struct {
	Service identity.Service `json:"service"`
	Start   bool             `json:"start,omitempty"`  // a workload of it started, and it was seen from its first packet
	Early   uint64           `json:"early,omitempty"`  // connections that pass, of workloads that were starting
	Steady  uint64           `json:"steady,omitempty"` // the same for workloads that were not starting
}

// Evidence returns the evidence of shadows, by PolicyRef.StoreKey.
func (s *Store) Evidence() (map[string]Evidence, error) {
	return readMap[Evidence](s.db, bucketEvidence)
}
