package api

import (
	"context"
	"net/http"
	"time"
)

// Paths of the cluster.
const (
	PathCluster       = "/v1/cluster"        // GET returns a ClusterStatus
	PathClusterForget = "/v1/cluster/forget" // POST takes and returns a ClusterForget
	PathClusterForce  = "/v1/cluster/force"  // GET returns a ClusterForce
	PathClusterLeave  = "/v1/cluster/leave"  // POST takes and returns a ClusterLeave
)

// ClusterStatus is the cluster as one node sees it.
type ClusterStatus struct {
	Name        string          `json:"name"`
	Node        string          `json:"node"`
	Fingerprint string          `json:"fingerprint"`           // of the key that this node signs with
	Encrypted   string          `json:"encrypted,omitempty"`   // the fingerprint of the encryption key; empty without encryption
	Registers   string          `json:"registers"`             // a hash of policies, modes and other shared data, equal on nodes that agree
	Books       []ClusterBook   `json:"books"`                 // this node's copies of the states of all nodes
	Members     []ClusterMember `json:"members"`               // by name
	Convergence *Convergence    `json:"convergence,omitempty"` // of the changes made on this node since its daemon started
	StartWait   *Convergence    `json:"startWait,omitempty"`   // the time until the nodes of a new workload's peers knew it, without timeouts
	Refused     []string        `json:"refused,omitempty"`     // replicated policies that this node cannot apply
	Counters    ClusterCounters `json:"counters"`
}

// ClusterCounters has totals since the daemon started.
type ClusterCounters struct {
	Refused  uint64 `json:"refused"`  // invalid messages
	Overflow uint64 `json:"overflow"` // messages that were dropped because the queue was full
	Unsent   uint64 `json:"unsent"`   // responses that could not be delivered
	Starts   uint64 `json:"starts"`   // of workloads of this node
	Unheard  uint64 `json:"unheard"`  // starts that proceeded before all nodes of their peers knew them
}

// ClusterBook describes this node's copy of one node's state of one kind. Copies with the same version and root are
// equal.
type ClusterBook struct {
	Owner   string `json:"owner"`
	Kind    string `json:"kind"`
	Version string `json:"version"`
	Entries int    `json:"entries"`
	Root    string `json:"root"`
}

// ClusterMember is one node.
type ClusterMember struct {
	Node        string    `json:"node"`
	Address     string    `json:"address"`
	State       string    `json:"state"` // alive, dead or left
	Since       time.Time `json:"since"`
	Heard       time.Time `json:"heard"` // when its last message arrived
	Program     string    `json:"program"`
	Protocol    int       `json:"protocol"`
	Fingerprint string    `json:"fingerprint,omitempty"` // of the key that it signs with
	Workloads   int       `json:"workloads"`             // that it has announced

	// The following fields come from a query of the node.
	Behind     uint64 `json:"behind"`               // changes that it lacks
	Ahead      uint64 `json:"ahead"`                // changes that this node lacks
	Agrees     bool   `json:"agrees"`               // it has the same policies and modes
	Generation uint64 `json:"generation,omitempty"` // its own count of applied changes
	Error      string `json:"error,omitempty"`      // why it did not answer
}

// Start reports how many of the nodes whose policies refer to a workload already knew it when it started.
type Start struct {
	Nodes   int      `json:"nodes"`             // that were notified
	Known   int      `json:"known"`             // that knew it when its process started
	Seconds float64  `json:"seconds"`           // until the last confirmation
	Unknown []string `json:"unknown,omitempty"` // that have not confirmed it; limited
}

// Convergence is the time from a change until it was active on each other node, in seconds.
type Convergence struct {
	Samples int     `json:"samples"` // recent measurements, one for each change and node
	P50     float64 `json:"p50"`
	P99     float64 `json:"p99"`
	Missed  uint64  `json:"missed"` // nodes that did not answer in time
}

// Members summarizes the nodes of a cluster.
type Members struct {
	Name  string   `json:"name"`
	Alive int      `json:"alive"` // including this node
	Dead  []string `json:"dead,omitempty"`
}

// ClusterForget removes a node permanently, so that its data is rejected.
type ClusterForget struct {
	Node string `json:"node"`
	Back bool   `json:"back,omitempty"` // allow it to rejoin
}

// ClusterLeave sets whether a node leaves the cluster when its daemon stops.
type ClusterLeave struct {
	Node string `json:"node"`           // set in the response
	Stay bool   `json:"stay,omitempty"` // it stays a member, which is the default
}

// ClusterForce reports on which nodes the policies of this node are active.
type ClusterForce struct {
	Generation uint64                 `json:"generation"` // of this node
	Nodes      []NodeForce            `json:"nodes"`      // all nodes that have not left, including this one, sorted
	Policies   map[string]PolicyForce `json:"policies"`   // by name, as in ApplyResult: "Policy shop/cart"
}

// PolicyForce counts the nodes on which the current version of a policy is active.
type PolicyForce struct {
	Nodes     int `json:"nodes"`
	OfNodes   int `json:"ofNodes"`
	Workloads int `json:"workloads"` // on these nodes, whose rules are up to date
}

// ClusterForce queries all nodes for their active policies.
func (c *Client) ClusterForce(ctx context.Context) (ClusterForce, error) {
	return get[ClusterForce](ctx, c, PathClusterForce, nil)
}

// ClusterStatus returns the cluster as the daemon's node sees it.
func (c *Client) ClusterStatus(ctx context.Context) (ClusterStatus, error) {
	return get[ClusterStatus](ctx, c, PathCluster, nil)
}

// ClusterForget removes a node permanently from all nodes.
func (c *Client) ClusterForget(ctx context.Context, r ClusterForget) (ClusterForget, error) {
	return send[ClusterForget](ctx, c, http.MethodPost, PathClusterForget, r)
}

// ClusterLeave makes a node leave the cluster when its daemon stops.
func (c *Client) ClusterLeave(ctx context.Context, r ClusterLeave) (ClusterLeave, error) {
	return send[ClusterLeave](ctx, c, http.MethodPost, PathClusterLeave, r)
}

// NodeForce reports whether a change is active on a node.
type NodeForce struct {
	Node      string  `json:"node"`
	InForce   bool    `json:"inForce"`
	Workloads int     `json:"workloads"`         // that have applied it
	Of        int     `json:"of"`                // that run there
	Seconds   float64 `json:"seconds,omitempty"` // from the call until the confirmation
	Error     string  `json:"error,omitempty"`   // why it is not active
}
