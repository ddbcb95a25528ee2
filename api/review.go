package api

import (
	"context"
	"net/http"
	"time"
)

// PathReview is what was seen while learning and waits for a decision: GET Review; POST ReviewRequest:
// Review of what was decided.
const PathReview = "/v1/review"

// Review is what a person should look at before it becomes policy.
type Review struct {
	Held       []HeldEdge   `json:"held"`
	Alerted    []HeldEdge   `json:"alerted,omitempty"` // policy denies them and mode alert let them pass; each is decided on its own
	Probes     []Probe      `json:"probes,omitempty"`
	Unseen     []Dependency `json:"unseen,omitempty"`
	Incomplete []string     `json:"incomplete,omitempty"` // why entries may be missing
	Grants     []Grant      `json:"grants,omitempty"`
}

// HeldEdge is an edge that `policy generate` leaves out until somebody accepts it.
type HeldEdge struct {
	Edge
	State   string     `json:"state"`  // held, alerted, accepted or refused
	Reason  string     `json:"reason"` // why it is held, in one sentence
	By      string     `json:"by,omitempty"`
	Decided *time.Time `json:"decided,omitempty"`
}

// Dependency is declared in a manifest and was never observed. It can be accepted if both ends are known.
type Dependency struct {
	Client   string `json:"client,omitempty"`
	Server   string `json:"server,omitempty"`
	Protocol string `json:"protocol,omitempty"`
	Port     uint16 `json:"port,omitempty"`
	Reason   string `json:"reason"`
}

// Probe is a workload that tried many ports at which nobody listens.
type Probe struct {
	Workload string    `json:"workload"`
	Service  string    `json:"service"`
	Server   string    `json:"server"` // one of those that it tried
	Ports    int       `json:"ports"`
	First    time.Time `json:"first"`
	Last     time.Time `json:"last"`
}

// ReviewRequest decides on one held edge, or on all of a service where no server is given.
type ReviewRequest struct {
	Decision string `json:"decision"` // accept or refuse
	Client   string `json:"client"`
	Server   string `json:"server,omitempty"`
	Protocol string `json:"protocol,omitempty"`
	Port     uint16 `json:"port,omitempty"`
}

// Review lists what is held, and what was decided before.
func (c *Client) Review(ctx context.Context) (Review, error) {
	return get[Review](ctx, c, PathReview, nil)
}

// Decide accepts or refuses held edges, and returns them.
func (c *Client) Decide(ctx context.Context, r ReviewRequest) (Review, error) {
	return send[Review](ctx, c, http.MethodPost, PathReview, r)
}
