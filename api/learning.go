package api

import (
	"context"
	"time"
)

// PathLearning says how much of what services do was seen: GET Learning.
const PathLearning = "/v1/learning"

// Learning is how far learning has come.
type Learning struct {
	All      ServiceLearning   `json:"all"` // all services together
	Services []ServiceLearning `json:"services"`
	Next     string            `json:"next"` // the command to go on with
}

// ServiceLearning is how far learning has come for one service.
type ServiceLearning struct {
	Service     string     `json:"service,omitempty"`
	Mode        string     `json:"mode,omitempty"`
	Since       *time.Time `json:"since,omitempty"`   // first sight of it
	LastNew     *time.Time `json:"lastNew,omitempty"` // first sight of its latest edge
	Edges       int        `json:"edges"`
	Once        int        `json:"once"`        // edges seen one time only
	Connections uint64     `json:"connections"` // without DNS and the node's probes
	Runs        int        `json:"runs"`        // workloads seen
	StartSeen   bool       `json:"startSeen"`
	Held        int        `json:"held"`               // edges that wait for a decision
	Uncalled    []string   `json:"uncalled,omitempty"` // ports at which it listens and that nobody called: "TCP/8081"
	Unseen      float64    `json:"unseen"`             // the part of the traffic that goes over edges not seen yet, at most
	Ready       bool       `json:"ready"`
	Missing     []string   `json:"missing,omitempty"` // why it is not ready
}

// Learning says how much of what services do was seen.
func (c *Client) Learning(ctx context.Context) (Learning, error) {
	return get[Learning](ctx, c, PathLearning, nil)
}

// GenerateRequest has all options of [Client.Generate].
type GenerateRequest struct {
	Namespace, Service, Format string
	OpenSilent                 bool // leave open a direction in which nothing was seen
	ObservedOnly               bool // omit inferred rules
}

// GenerateWith is Generate with all options.
func (c *Client) GenerateWith(ctx context.Context, r GenerateRequest) (string, error) {
	q := values("namespace", r.Namespace, "service", r.Service, "format", r.Format)
	if r.OpenSilent {
		q.Set("open-silent", "true")
	}
	if r.ObservedOnly {
		q.Set("observed-only", "true")
	}
	return c.text(ctx, PathGenerate, q)
}
