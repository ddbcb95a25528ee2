package api

import (
	"context"
	"net/http"
	"time"
)

// PathReview lists the learned edges that await a decision. GET returns them as a [Review]. POST takes a
// [ReviewRequest], records its decision, and returns a Review that lists only the edges it decided.
const PathReview = "/v1/review"

// Review lists the observations that need a decision before they become policy.
type Review struct {
	Held       []HeldEdge   `json:"held"`
	Alerted    []HeldEdge   `json:"alerted,omitempty"` // policy denies them and mode alert let them pass; each is decided on its own
	Denied     []HeldEdge   `json:"denied,omitempty"`  // policy has denied them and still does; each is decided on its own
	Probes     []Probe      `json:"probes,omitempty"`
	Unseen     []Dependency `json:"unseen,omitempty"`
	Incomplete []string     `json:"incomplete,omitempty"` // why entries may be missing
	Grants     []Grant      `json:"grants,omitempty"`

	Lookups []DeniedLookup `json:"lookups,omitempty"` // that nobody has allowed or refused yet

	// Upstreams are the queries of DNS servers that would be denied if their containers restarted with other resolvers.
	Upstreams []Connection `json:"upstreams,omitempty"`
}

// HeldEdge is an edge that `policy generate` omits until it is accepted.
type HeldEdge struct {
	Edge
	State   string     `json:"state"`  // held, alerted, denied, accepted or refused
	Reason  string     `json:"reason"` // why it is held, in one sentence
	By      string     `json:"by,omitempty"`
	Decided *time.Time `json:"decided,omitempty"`

	// Waiver is why it passed although no lasting rule allows it: alert, learn, switch, no-rules, temporary-rule, one-off or
	// shared-address.
	Waiver string `json:"waiver,omitempty"`
	// DeniedBy lists the services at its ends whose policies deny it, apart from rules that expire.
	DeniedBy []string `json:"deniedBy,omitempty"`
	// Rule names the Deny rule that denies it, if one does.
	Rule string `json:"rule,omitempty"`
	// Addresses are the outside clients that policy denies, if Client also stands for others that it allows.
	Addresses []string `json:"addresses,omitempty"`
	// Futile is set for a denial that no rule would turn into a connection: nothing listens on the port, or the
	// address belonged to a pod that has ended.
	Futile bool `json:"futile,omitempty"`
	// UnknownPod is set if one end is the address of a pod that was not identified. It can be denied, but not allowed.
	UnknownPod bool `json:"unknownPod,omitempty"`
	// Drafted is set if files that are not applied yet reverse the decision.
	Drafted bool `json:"drafted,omitempty"`
	// Obstacle is why "bulkhead deny" would be refused for it. Only the result of "bulkhead review refuse" has it.
	Obstacle string `json:"obstacle,omitempty"`
	// Pool is set if one decision covers a range of ports, from which the server picks one for each transfer.
	Pool *PortPool `json:"pool,omitempty"`
}

// PortPool is a range of ports.
type PortPool struct {
	First uint16 `json:"first"`
	Last  uint16 `json:"last"`
}

// Dependency is declared in a manifest and was never observed. It can be accepted if both ends are known.
type Dependency struct {
	Client   string `json:"client,omitempty"`
	Server   string `json:"server,omitempty"`
	Protocol string `json:"protocol,omitempty"`
	Port     uint16 `json:"port,omitempty"`
	Reason   string `json:"reason"`
}

// Probe is a workload that tried many closed ports.
type Probe struct {
	Workload string    `json:"workload"`
	Service  string    `json:"service"`
	Server   string    `json:"server"` // one of the servers that it tried
	Ports    int       `json:"ports"`
	First    time.Time `json:"first"`
	Last     time.Time `json:"last"`
}

// DecisionDraft, as the decision of a [ReviewRequest], reports that files allow its Edges, which the active policies deny.
// Those that were refused are accepted again once the files are applied.
const DecisionDraft = "draft"

// ReviewRequest accepts or refuses one held edge. If Server is empty, it applies to all held edges of the service in Client.
type ReviewRequest struct {
	// Edges are decided instead of Client, even if they await no decision; see [Patch].
	Edges *[]Connection `json:"edges,omitempty"` // a pointer keeps the request comparable

	Decision string `json:"decision"` // accept, refuse, draft, withdraw, or refuse-programs for a Client that may run programs from outside its image
	Client   string `json:"client"`
	Server   string `json:"server,omitempty"`
	Protocol string `json:"protocol,omitempty"`
	Port     uint16 `json:"port,omitempty"`
	Change   uint64 `json:"change,omitempty"` // the change whose undo withdraws the decision

	// Unapplied means that the edits for a refusal were only written to files. An edge that is not held is then refused
	// once the active policies deny it.
	Unapplied bool `json:"unapplied,omitempty"`
}

// Review lists the held edges and earlier decisions.
func (c *Client) Review(ctx context.Context) (Review, error) {
	return get[Review](ctx, c, PathReview, nil)
}

// Decide accepts or refuses held edges, and returns them.
func (c *Client) Decide(ctx context.Context, r ReviewRequest) (Review, error) {
	return send[Review](ctx, c, http.MethodPost, PathReview, r)
}
