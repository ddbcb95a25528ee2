package api

import (
	"context"
	"time"
)

// PathLearning reports the progress of learning. GET returns a [Learning].
const PathLearning = "/v1/learning"

// Learning is the progress of learning.
type Learning struct {
	All      ServiceLearning   `json:"all"` // all services together
	Services []ServiceLearning `json:"services"`
	Next     string            `json:"next"` // the suggested next command
}

// ServiceLearning is the progress of learning for one service.
type ServiceLearning struct {
	Service     string     `json:"service,omitempty"`
	Mode        string     `json:"mode,omitempty"`
	Since       *time.Time `json:"since,omitempty"`   // when it was first seen
	LastNew     *time.Time `json:"lastNew,omitempty"` // when its newest edge was first seen
	Edges       int        `json:"edges"`
	Once        int        `json:"once"`        // edges that were seen only once
	Connections uint64     `json:"connections"` // without DNS and the node's probes
	Runs        int        `json:"runs"`        // workloads seen
	StartSeen   bool       `json:"startSeen"`
	Held        int        `json:"held"`               // edges that wait for a decision
	Uncalled    []string   `json:"uncalled,omitempty"` // listening ports without connections: "TCP/8081"
	Unseen      float64    `json:"unseen"`             // an upper estimate of the share of traffic on edges that were not seen yet
	Ready       bool       `json:"ready"`
	Missing     []string   `json:"missing,omitempty"` // why it is not ready
	// Unsettled has the servers of its edges whose port may change at their next start.
	Unsettled []string `json:"unsettled,omitempty"`

	EnoughTraffic bool `json:"enoughTraffic,omitempty"` // it has enough traffic, even if it is not ready for another reason
	// OnlyRestarted means that its running containers were seen to restart, but not to start for the first time.
	OnlyRestarted bool `json:"onlyRestarted,omitempty"`

	RunOf      string `json:"runOf,omitempty"`      // a job; set if the service may be a single run of it
	CertainRun bool   `json:"certainRun,omitempty"` // RunOf is known from more than the name of the service
}

// Learning returns the progress of learning.
func (c *Client) Learning(ctx context.Context) (Learning, error) {
	return get[Learning](ctx, c, PathLearning, nil)
}

// GenerateRequest has all options of [Client.Generate].
type GenerateRequest struct {
	Namespace, Service, Format string
	OpenSilent                 bool // do not isolate a direction in which no connection was observed
	ObservedOnly               bool // write nothing wider than what was observed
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
