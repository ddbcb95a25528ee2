package api

import (
	"context"
	"time"
)

// PathNames lists the names and addresses that workloads learned from DNS responses.
const PathNames = "/v1/names"

// Name is a DNS name that a workload looked up, with one address.
type Name struct {
	Workload string    `json:"workload"` // namespace/name
	Name     string    `json:"name"`
	IP       string    `json:"ip"`
	Until    time.Time `json:"until"` // after this time it is kept only while it is in use or in the last answer
	InUse    bool      `json:"inUse"` // a connection used it at the last check
	Opens    []string  `json:"opens"` // the ports that policy allows because of the name: "TCP/443"

	LastAnswer bool   `json:"lastAnswer,omitempty"` // no newer answer has replaced the address
	Service    string `json:"service,omitempty"`    // of the workload
}

// Names lists names of local workloads, by workload, name and address.
func (c *Client) Names(ctx context.Context) ([]Name, error) {
	return get[[]Name](ctx, c, PathNames, nil)
}
